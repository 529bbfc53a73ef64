package class

// Retrier is a Connector whose table tasks may apply dead letters on request.
type Retrier interface {
	// Retries reports whether they do.
	Retries() bool
}
