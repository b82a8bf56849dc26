package explain

import (
	"fmt"
	"strings"

	"stadion/core"
)

// describeEvidence returns the evidence for an automatic rollback as a clause, such as "an instance exited with code 1 after 2 s".
// It returns "" if the reason for the rollback says everything, as it does for failed requests.
func describeEvidence(f *core.ReleaseFailure) string {
	var clauses []string
	if f.WaitingFor != "" {
		clauses = append(clauses, "it was waiting for "+cleanEngineMessage(f.WaitingFor))
	}

	if launch := f.Launch; launch != nil {
		if launch.Failed() {
			clauses = append(clauses, "an instance "+DescribeTermination(launch))
		} else if launch.Condition.IsLaunching() && launch.Message != "" {
			clauses = append(clauses, "the agent reported: "+cleanEngineMessage(launch.Message))
		}
	}

	switch check := f.Check; {
	case check.Status != 0:
		clauses = append(clauses, fmt.Sprintf("%s returns %d", check.Name, check.Status))
	case check.Error != "":
		clauses = append(clauses, check.Name+" fails: "+cleanEngineMessage(check.Error))
	case check.Name != "":
		clauses = append(clauses, check.Name+" does not pass")
	}
	text := strings.Join(clauses, ", and ")

	hasCrashed := f.Launch != nil && f.Launch.Failed() && !wasKilledByCheck(f.Launch)
	if !hasCrashed && (isRefusal(f.Check.Error) || closedPattern.MatchString(f.Check.Error)) {
		text += ". The app must listen on 0.0.0.0 and on the checked port, such as its containerPort or $PORT0"
	}
	return text
}

// DescribeRollback returns the reason and the evidence for an automatic rollback, without a final period. The caller must check
// that the user may view d.Failure.Spec.
func DescribeRollback(d *core.EndedDeployment) string {
	text := d.Reason
	isOnlySpec := len(d.Specs) == 1 && d.Specs[0].ID == d.Failure.Spec
	namesSpec := d.Failure.Predecessor != ""
	if !isOnlySpec && !namesSpec {
		text = string(d.Failure.Spec) + ": " + text
	}

	if evidence := describeEvidence(d.Failure); evidence != "" {
		text += ". " + strings.ToUpper(evidence[:1]) + evidence[1:]
	}
	return text
}
