package types

import (
	"math"

	"stadion/core"
)

// Amount is a quantity of CPU and memory. Its methods use literals without field names, so that they do not compile until they
// handle a new field.
type Amount struct {
	CPUs float64 `json:"cpus"` // cores
	Mem  float64 `json:"mem"`  // MiB
}

// Plus returns the sum of two amounts.
func (a Amount) Plus(b Amount) Amount { return Amount{a.CPUs + b.CPUs, a.Mem + b.Mem} }

// Round rounds each field to the given number of decimals.
func (a Amount) Round(decimals int) Amount {
	scale := math.Pow10(decimals)
	return Amount{math.Round(a.CPUs*scale) / scale, math.Round(a.Mem*scale) / scale}
}

// Usage is the measured resource usage of one instance, or the total of several.
type Usage struct {
	Running  int `json:"running"`  // number of instances that are running
	Measured int `json:"measured"` // number of running instances that have a current sample
	// Used is the total usage of the measured instances. It is nil if Measured is 0, which means that the usage is
	// unknown.
	Used *Amount `json:"used,omitempty"`
	// Requested is the total of the resources that the measured instances request. It excludes other instances so that
	// it can be compared with Used. If Measured is 0, Requested covers all running instances instead.
	Requested Amount         `json:"requested"`
	At        core.Timestamp `json:"at,omitzero"`      // time of the oldest sample in Used
	Reason    string         `json:"reason,omitempty"` // explains why Used is unknown or incomplete
}

// MeasuredTotal holds the used and the requested resources of an app or pod. Both cover only the measured instances, so that their
// ratio stays correct while an agent does not respond.
type MeasuredTotal struct {
	Used      Amount
	Requested Amount
	Measured  int            // number of instances
	At        core.Timestamp // time of the oldest sample
}

// InstanceUsage is the resource usage of one instance.
type InstanceUsage struct {
	ID    core.InstanceID `json:"id"`
	Host  string          `json:"host"`
	Ready bool            `json:"ready"` // the instance passes its health and readiness checks and is not being stopped
	Usage
}

// SpecUsage is the response of GET /v2/usage/{id}. It describes an app or a pod.
type SpecUsage struct {
	ID    core.PathID `json:"id"`
	All   Usage       `json:"all"`   // total of all running instances, regardless of the page
	Ready Usage       `json:"ready"` // total of the ready instances, regardless of the page
	// Started is the total of the instances whose usage reflects their load: those that have been ready, even if they
	// now fail a health check, and whose sample was taken entirely after they first became ready.
	Started Usage `json:"started"`
	Page
	Instances []InstanceUsage `json:"instances"` // one page of the running instances, ordered by ID
}
