// Package retire implements "stadion takeover retire", which disables the Marathon on one machine of "stadion setup" and makes
// that machine's server listen at Marathon's addresses.
//
// A stopped Marathon can no longer be examined, so the first step stores the plan in installation.RetirementFile. Every later step
// can be repeated, and a run that finds the file continues with its plan.
//
// The verification divides the steps. A failure up to that point restores Marathon. The steps after it cannot be undone, and they
// end the way back for the whole cluster.
package retire
