package frame

import (
	"strings"
	"testing"

	"stadion/cmd/stadion/server"
)

func TestServerCommandsRequireLinux(t *testing.T) {
	err := RequireLinux("darwin", nil)(t.Context(), nil)
	if ExitCodeOf(err) != server.ExitFlag || !strings.Contains(err.Error(), "requires Linux") {
		t.Errorf("stadion server on darwin = %v, want an error that names Linux", err)
	}
}
