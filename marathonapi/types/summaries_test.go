package types

import "testing"

func TestHeadlineClaimsOnlyWhatTheUserMayView(t *testing.T) {
	operator, other := Cluster{Storage: &Storage{}}, Cluster{}
	harm := Row{HarmsUsers: true}
	for _, test := range []struct {
		cluster Cluster
		apps    StatusList
		want    string
	}{
		{operator, StatusList{}, "The cluster and all apps are healthy."},
		{operator, StatusList{WithProblems: 1}, "The cluster is healthy, but some apps need attention."},
		{operator, StatusList{WithProblems: 1, Sum: harm}, "The cluster is healthy, but users of some apps may be affected."},
		{operator, StatusList{IsPartial: true}, "All apps that you may view are healthy."},
		{other, StatusList{}, "All apps are healthy."},
		{other, StatusList{IsPartial: true, WithProblems: 1}, "Some apps that you may view need attention."},
		{Cluster{AppProblems: []string{"A secret is missing."}}, StatusList{}, "Some apps need attention."},
	} {
		if got := test.cluster.Headline(test.apps); got != test.want {
			t.Errorf("Headline() = %q, want %q", got, test.want)
		}
	}
}
