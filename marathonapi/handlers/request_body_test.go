package handlers

import (
	"errors"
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
