package iceberg

import (
	"cmp"
	"errors"
	"net/http"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/export"
)

// failure is an error as the catalog's protocol has it.
type failure struct {
	Code    int    `json:"code"`
	Type    string `json:"type"`
	Message string `json:"message"`
}

// Error implements error.
func (f *failure) Error() string { return f.Message }

func (f *failure) write(w http.ResponseWriter) { writeJSON(w, f.Code, object{"error": f}) }

var failureTypes = map[int]string{
	http.StatusBadRequest:         "BadRequestException",
	http.StatusUnauthorized:       "NotAuthorizedException",
	http.StatusForbidden:          "ForbiddenException",
	http.StatusNotFound:           "NotFoundException",
	http.StatusServiceUnavailable: "ServiceUnavailableException",
}

func newFailure(status int, message string) *failure {
	return &failure{status, cmp.Or(failureTypes[status], "ServiceFailureException"), message}
}

// WriteError answers with an error in the form that clients of the catalog read.
func WriteError(w http.ResponseWriter, status int, message string) {
	newFailure(status, message).write(w)
}

func asFailure(err error) *failure {
	f, ok := errors.AsType[*failure](err)
	switch {
	case ok:
		return f
	case errors.Is(err, delta.ErrNotTable):
		return &failure{http.StatusNotFound, "NoSuchTableException", err.Error()}
	case errors.Is(err, export.ErrInexpressible), errors.Is(err, delta.ErrUnsupported):
		return newFailure(http.StatusBadRequest, err.Error())
	}

	return newFailure(http.StatusInternalServerError, err.Error())
}
