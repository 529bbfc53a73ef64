// Package consistency is what the HTTP interfaces to tables share about whole transactions: the parameter with which a request reads the
// newest versions instead of a state, and the headers that name the state of an answer.
package consistency

import (
	"fmt"
	"net/http"
	"time"

	"sluice.io/sluice/internal/sql"
)

const (
	// StateHeader contains the number and the time of the state that an answer shows, or "none".
	StateHeader = "Sluice-State"
	// WarningHeader contains a line that explains why a newer state could not be used.
	WarningHeader = "Sluice-State-Warning"
	// Parameter is the name of the parameter that selects the newest versions if it is true.
	Parameter = "latest"
)

// Latest reports whether a request asks for the newest versions.
func Latest(r *http.Request) (bool, error) {
	switch value := r.URL.Query().Get(Parameter); value {
	case "true":
		return true, nil
	case "false", "":
		return false, nil
	default:
		return false, fmt.Errorf("the parameter latest is %q: use true or false", value)
	}
}

// Describe sets the headers of an answer that shows the versions of a choice.
func Describe(header http.Header, c sql.Choice) {
	header.Set(StateHeader, c.Label())
	if warning := c.Warning(time.Now()); warning != "" {
		header.Set(WarningHeader, warning)
	}
}
