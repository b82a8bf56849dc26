package installation

import (
	"strings"
	"testing"

	"stadion/leader/election"
)

func TestRemovalDoesNotAdviseStartingALearner(t *testing.T) {
	err := checkRemainingQuorum([]election.Member{{Name: "voter"}, {Name: "learner", IsLearner: true}})
	if err == nil || !strings.HasSuffix(err.Error(), "start or remove voter") {
		t.Errorf("checkRemainingQuorum() = %v, want an error that names only the voter", err)
	}
}
