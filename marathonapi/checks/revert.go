package checks

import "stadion/marathonapi/types"

// findRevertObstacles reports why an app or pod could not be handed back to a Marathon that still stands by.
func findRevertObstacles(d Definition, c *Cluster) (findings []types.Warning) {
	for _, obstacle := range c.RevertObstacles(d.spec) {
		w := d.statement("", "blocks a revert of the takeover, because "+obstacle,
			"do without that until Marathon is retired, or accept that a revert needs --force")

		// A team that accepts this must still be able to deploy with --strict.
		w.IsNote = true
		findings = append(findings, w)
	}
	return findings
}
