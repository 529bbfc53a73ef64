package smt

// These serve the tests with real decoders, which this package cannot import.
var (
	SettingsOf = settingsOf
	PlainText  = plainText
	TypeAt     = typeAt
)
