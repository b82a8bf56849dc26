package types

// This file holds the sentences with which both the command line and the web UI sum up a response.

import "stadion/core/format"

// Headline returns a sentence about a cluster that reports no problem of its own, and about the apps in a list of the root group. The
// cluster must include its details. The sentence covers only what the user may view, so it does not depend on the other apps.
func (c Cluster) Headline(apps StatusList) string {
	subject := "apps"
	if apps.IsPartial {
		subject = "apps that you may view"
	}

	var trouble string
	switch {
	case apps.Sum.HarmsUsers:
		trouble = "users of some " + subject + " may be affected"
	case c.HasAppProblems(apps):
		trouble = "some " + subject + " need attention"
	}

	// Only a user who may view the root group and has the permission "system" gets all problems of the cluster. Storage needs the latter.
	isClusterKnown := !apps.IsPartial && c.Storage != nil
	switch {
	case isClusterKnown && trouble != "":
		return "The cluster is healthy, but " + trouble + "."
	case isClusterKnown:
		return "The cluster and all apps are healthy."
	case trouble != "":
		return format.Sentence(trouble)
	}
	return "All " + subject + " are healthy."
}

// HasAppProblems reports whether the cluster or a list of its apps has a problem of an app.
func (c Cluster) HasAppProblems(apps StatusList) bool {
	return apps.WithProblems > 0 || len(c.AppProblems) > 0
}

// Notes returns a sentence for each reason why a history is incomplete, apart from its Gaps.
func (h History) Notes() (notes []string) {
	if h.IsPartial {
		notes = append(notes, "This history has only the apps and jobs that you may view.")
	}
	if h.IsCut {
		notes = append(notes, "Only the newest "+format.Count(h.Total, "event")+" are listed. "+
			"The history of a group or an app reaches further back.")
	}
	return notes
}
