// Package admission decides whether a change of apps, pods or jobs may reach the scheduler. The function admissionRules lists the rules.
package admission
