package explain

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

// The reasons are read from the planner's source, because a list of them could be forgotten as easily as an explanation.
func TestEveryReasonOfThePlannerIsExplained(t *testing.T) {
	source, err := os.ReadFile("../../../deployments/api.go")
	if err != nil {
		t.Fatal(err)
	}

	constants := regexp.MustCompile(`(\w+) +WaitReason = "(.+?)"`).FindAllStringSubmatch(string(source), -1)
	if len(constants) == 0 {
		t.Fatal("deployments/api.go defines no WaitReason")
	}

	for _, constant := range constants {
		if !slices.Contains(Reasons(), WaitingFor(constant[2])) {
			t.Errorf("waitReasons has no entry for deployments.%s", constant[1])
		}
	}
}
