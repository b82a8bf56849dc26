package definitions

import (
	"slices"
	"testing"
)

func TestInvalidLabels(t *testing.T) {
	got := InvalidLabels(map[string]string{"STADION_SECRETS_CHANGED": "yes", "STADION_PLACEMENT": "spread", "OTHER": "yes"})
	if want := []string{"STADION_SECRETS_CHANGED must be restart"}; !slices.Equal(got, want) {
		t.Errorf("InvalidLabels() = %q, want %q", got, want)
	}
}
