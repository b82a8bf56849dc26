package handlers

import (
	"errors"
	"slices"
	"testing"

	"stadion/core"
)

func TestInvalidTimestampIsClientError(t *testing.T) {
	for _, value := range []string{`1`, `{}`, `"yesterday"`} {
		var body struct{ Version core.Timestamp }
		err := decodeBody([]byte(`{"version": `+value+`}`), &body)

		var clientErr *core.Error
		if !errors.As(err, &clientErr) {
			t.Errorf("decoding the timestamp %s returned %v, want a client error", value, err)
		}
	}
}

// Go names the index of the element only since version 1.27.
func TestPathOfListElementHasMarathonsNotation(t *testing.T) {
	var body struct {
		IDs []string `json:"ids"`
	}
	err := decodeBody([]byte(`{"ids": ["a", 1]}`), &body)

	clientErr, ok := errors.AsType[*core.Error](err)
	if !ok || !slices.Contains([]string{"/ids(1)", "/ids"}, clientErr.Details[0].Path) {
		t.Errorf("decodeBody() = %#v, want an error for the path /ids(1)", err)
	}
}
