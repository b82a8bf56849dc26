package cli

import (
	"testing"

	"stadion/core"
)

func TestInterruptedRenameIsAConflict(t *testing.T) {
	rejection := &core.Error{Kind: core.Conflict, Message: "The change would interrupt a release that replaces apps with new ones."}
	if code := fromAPIError(rejection).Code; code != exitConflict {
		t.Errorf("exit code = %d, want %d", code, exitConflict)
	}
}
