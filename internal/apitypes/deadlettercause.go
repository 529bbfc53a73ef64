package apitypes

import (
	"regexp"
	"strings"
)

// The beginnings of the reasons for which cdc.format=auto refuses a record that has no key and is not a change event. A reason is stored,
// so it only gives the cause. What to do depends on the configuration at the time when someone asks, and is an Advice.
const (
	PlainRecordReason  = "This is a plain record, not a change event"
	PartialEventReason = "This record is not a whole change event"
)

// IsPlainRecordReason reports whether cdc.format=append or silver.keys would remove the cause of a letter.
func IsPlainRecordReason(reason string) bool {
	return strings.HasPrefix(reason, PlainRecordReason) || strings.HasPrefix(reason, PartialEventReason)
}

// storedAdvice matches the advice that the decoders of releases up to 0.9 have stored in a reason.
var storedAdvice = regexp.MustCompile(`\. If each record is a row, set silver\.keys.*|` +
	`(\. To set the key for this topic)?: sluice connector put .*silver\.keys=COLUMNS`)

// DeadLetterCause returns a stored reason without that advice, which may be for another configuration or a deleted connector.
func DeadLetterCause(reason string) string {
	if !strings.Contains(reason, "silver.keys") { // A scan of the letters may ask for millions of reasons.
		return reason
	}
	return storedAdvice.ReplaceAllString(reason, "")
}

// GeneralDeadLetterAdvice is the sentence of a notice about letters that an Advice replaces.
const GeneralDeadLetterAdvice = "Check the reasons, correct the configuration and retry the records, " +
	"or dismiss them if they are not needed."

// DeadLetterAdvice is the next step for the open letters of a topic. It contains no values of records.
type DeadLetterAdvice struct {
	Text string `json:"text"`
	// Repair has a command on each line. Alternatives are comments, so that all lines can be pasted.
	Repair string `json:"repair"`
}
