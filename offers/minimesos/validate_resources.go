package minimesos

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// This file validates resources. The checks of individual resources follow Resources::validate in Mesos's
// src/common/resources.cpp. Other checks apply to all resources of a task, executor or operation together. They follow
// the C++ namespace "resource" in src/master/validation.cpp.

// validateResources checks each resource.
func validateResources(rs []mesos.Resource) string {
	for i := range rs {
		if msg := validateResource(&rs[i]); msg != "" {
			return "Resource '" + formatResource(&rs[i]) + "' is invalid: " + msg
		}
	}
	return ""
}

func validateResource(r *mesos.Resource) string {
	rules := []func(*mesos.Resource) string{validateValue, validateDiskSource, validateReservation, validateShared}
	for _, rule := range rules {
		if msg := rule(r); msg != "" {
			return msg
		}
	}
	return ""
}

func validateValue(r *mesos.Resource) string {
	if r.Name == "" {
		return "Empty resource name"
	}

	switch valueTypeOf(r) {
	case mesos.SCALAR:
		if r.Scalar == nil || r.Ranges != nil || r.Set != nil {
			return "Invalid scalar resource"
		}
		v := r.Scalar.Value
		roundsToZero := v > 0 && toMilli(v) == 0
		if v < 0 || roundsToZero {
			return "Invalid scalar resource: value <= 0"
		}
	case mesos.RANGES:
		if r.Ranges == nil || r.Scalar != nil || r.Set != nil {
			return "Invalid ranges resource"
		}
		return validateRanges(r.Ranges.Range)
	case mesos.SET:
		if r.Set == nil || r.Scalar != nil || r.Ranges != nil {
			return "Invalid set resource"
		}
		if len(duplicates(r.Set.Item)) > 0 {
			return "Invalid set resource: duplicated elements"
		}
	default:
		return "Unsupported resource type"
	}
	return ""
}

func validateRanges(ranges []mesos.Value_Range) string {
	spans := slices.Clone(ranges)
	slices.SortFunc(spans, func(a, b mesos.Value_Range) int { return cmp.Compare(a.Begin, b.Begin) })
	for i, s := range spans {
		if s.Begin > s.End {
			return "Invalid ranges resource: begin > end"
		}
		if i > 0 && s.Begin <= spans[i-1].End {
			return "Invalid ranges resource: overlapping ranges"
		}
	}
	return ""
}

func validateDiskSource(r *mesos.Resource) string {
	if r.Disk == nil {
		return ""
	}
	if r.Name != "disk" {
		return "DiskInfo should not be set for " + r.Name + " resource"
	}

	s := r.Disk.Source
	if s == nil {
		return ""
	}
	switch s.Type {
	case mesos.Resource_DiskInfo_Source_PATH, mesos.Resource_DiskInfo_Source_MOUNT:
	case mesos.Resource_DiskInfo_Source_BLOCK, mesos.Resource_DiskInfo_Source_RAW:
		if s.Mount != nil {
			return "Mount should not be set for " + s.Type.String() + " disk source"
		}
		if s.Path != nil {
			return "Path should not be set for " + s.Type.String() + " disk source"
		}
	default:
		return "Unsupported 'DiskInfo.Source.Type' in '" + s.String() + "'"
	}
	return ""
}

// validateReservation checks the reservations list of a resource, or its deprecated role and reservation fields.
// Masters send both formats, so a resource may have both if they describe the same reservation.
func validateReservation(r *mesos.Resource) string {
	if len(r.Reservations) > 0 {
		return validateReservations(r)
	}
	if msg := validateRole(r.GetRole()); msg != "" {
		return msg
	}

	info := r.Reservation
	switch {
	case info == nil:
		return ""
	case info.Type != nil:
		return "'Resource.ReservationInfo.type' must not be set for the 'Resource.reservation' field"
	case info.Role != nil:
		return "'Resource.ReservationInfo.role' must not be set for the 'Resource.reservation' field"
	case r.GetRole() == "*":
		return `Invalid reservation: role "*" cannot be dynamically reserved`
	}
	return ""
}

func validateReservations(r *mesos.Resource) string {
	for i := range r.Reservations {
		info := &r.Reservations[i]
		switch {
		case info.Type == nil:
			return "Invalid reservation: 'Resource.ReservationInfo.type' field must be set."
		case info.Role == nil:
			return "Invalid reservation: 'Resource.ReservationInfo.role' field must be set."
		}
		if msg := validateRole(*info.Role); msg != "" {
			return msg
		}
		if *info.Role == "*" {
			return `Invalid reservation: role "*" cannot be reserved`
		}
	}

	for i := 1; i < len(r.Reservations); i++ {
		outer, inner := r.Reservations[i-1].GetRole(), r.Reservations[i].GetRole()
		if r.Reservations[i].GetType() == mesos.Resource_ReservationInfo_STATIC {
			return "Invalid refined reservation: A refined reservation cannot be STATIC"
		}
		if !strings.HasPrefix(inner, outer+"/") {
			return "Invalid refined reservation: role '" + inner + "' is not a refinement of '" + outer + "'"
		}
	}
	return validateOldFormat(r)
}

func validateOldFormat(r *mesos.Resource) string {
	first := &r.Reservations[0]
	switch {
	case len(r.Reservations) > 1 && r.Role != nil:
		return "Invalid resource format: 'Resource.role' must not be set if there is more than one reservation in 'Resource.reservations'"
	case len(r.Reservations) > 1 && r.Reservation != nil:
		return "Invalid resource format: 'Resource.reservation' must not be set " +
			"if there is more than one reservation in 'Resource.reservations'"
	case len(r.Reservations) > 1:
		return ""
	case r.Role != nil && *r.Role != first.GetRole():
		return "Invalid resource format: 'Resource.role' field with '" + *r.Role + "' does not match the role '" +
			first.GetRole() + "' in 'Resource.reservations'"
	case first.GetType() == mesos.Resource_ReservationInfo_STATIC && r.Reservation != nil:
		return "Invalid resource format: 'Resource.reservation' must not be set " +
			"if the single reservation in 'Resource.reservations' is STATIC"
	case first.GetType() == mesos.Resource_ReservationInfo_DYNAMIC && (r.Role != nil) != (r.Reservation != nil):
		return "Invalid resource format: 'Resource.role' and 'Resource.reservation' must either be both set or both not set" +
			" if the single reservation in 'Resource.reservations' is DYNAMIC"
	}
	return ""
}

func validateShared(r *mesos.Resource) string {
	switch {
	case r.Shared == nil:
		return ""
	case r.Name != "disk":
		return "Resource " + r.Name + " cannot be shared"
	case r.Disk.GetPersistence() == nil:
		return "Only persistent volumes can be shared"
	}
	return ""
}

// validateDisksReservationsAndGPUs checks that each DiskInfo is valid, that no revocable resource is dynamically reserved, and that the
// total number of GPUs is an integer.
func validateDisksReservationsAndGPUs(rs []mesos.Resource) string {
	gpus := int64(0)
	for i := range rs {
		r := &rs[i]
		if r.Name == "gpus" {
			gpus += toMilli(r.GetScalar().GetValue())
		}
		if msg := validateVolume(r); msg != "" {
			return "Invalid DiskInfo: " + msg
		}
		if r.Revocable != nil && dynamicReservation(r) != nil {
			return "Invalid ReservationInfo: Dynamically reserved resource " + formatResource(r) +
				" cannot be created from revocable resources"
		}
	}

	if gpus%1000 != 0 {
		return "Invalid 'gpus' resource: The 'gpus' resource must be an unsigned integer"
	}
	return ""
}

// validateVolume checks the DiskInfo of a resource.
func validateVolume(r *mesos.Resource) string {
	d := r.Disk
	switch {
	case d == nil:
		return ""
	case d.Persistence == nil && d.Volume != nil:
		return "Non-persistent volume not supported"
	case d.Persistence == nil && d.Source == nil:
		return "DiskInfo is set but empty"
	case d.Persistence == nil:
		return ""
	case r.Revocable != nil:
		return "Persistent volumes cannot be created from revocable resources"
	case len(reservationsOf(r)) == 0:
		return "Persistent volumes cannot be created from unreserved resources"
	case d.Volume == nil:
		return "Expecting 'volume' to be set for persistent volume"
	case d.Volume.HostPath != nil:
		return "Expecting 'host_path' to be unset for persistent volume"
	}

	if msg := validateID(d.Persistence.ID); msg != "" {
		return "Invalid persistence ID for persistent volume: " + msg
	}
	return ""
}

// validateUniqueVolumes rejects two volumes with the same role and persistence ID.
func validateUniqueVolumes(rs []mesos.Resource) string {
	seen := map[[2]string]bool{}
	for i := range rs {
		p := rs[i].Disk.GetPersistence()
		if p == nil {
			continue
		}
		stack := reservationsOf(&rs[i])
		key := [2]string{stack[len(stack)-1].GetRole(), p.ID}
		if seen[key] {
			return "Persistence ID '" + p.ID + "' is not unique"
		}
		seen[key] = true
	}
	return ""
}

// validateRevocable rejects a mix of revocable and non-revocable resources with the same name.
func validateRevocable(rs []mesos.Resource) string {
	for i := range rs {
		for j := range rs[:i] {
			if rs[i].Name == rs[j].Name && (rs[i].Revocable == nil) != (rs[j].Revocable == nil) {
				return "Cannot use both revocable and non-revocable '" + rs[i].Name + "' at the same time"
			}
		}
	}
	return ""
}

// validateAllocationRole rejects resources that are allocated to more than one role.
func validateAllocationRole(rs []mesos.Resource) string {
	first := ""
	for i := range rs {
		role := rs[i].GetAllocationInfo().GetRole()
		if i > 0 && role != first {
			return "The resources have multiple allocation roles ('" + role + "' and '" + first +
				"') but only one allocation role is allowed"
		}
		first = role
	}
	return ""
}

// validateTaskOrExecutorResources checks all resources of a task or executor. The subject argument is "Task" or "Executor" and is used in
// the error message.
func validateTaskOrExecutorResources(subject string, rs []mesos.Resource) string {
	for _, rule := range []struct {
		prefix string
		check  func([]mesos.Resource) string
	}{
		{subject + " uses invalid resources: ", validateDisksReservationsAndGPUs},
		{subject + " uses duplicate persistence ID: ", validateUniqueVolumes},
		{"Invalid " + strings.ToLower(subject) + " resources: ", validateAllocationRole},
		{subject + " mixes revocable and non-revocable resources: ", validateRevocable},
	} {
		if msg := rule.check(rs); msg != "" {
			return rule.prefix + msg
		}
	}
	return ""
}

// validateCombined checks that the resources of several tasks and executors do not conflict with each other. Each
// element of parts holds the resources of one task or executor.
func validateCombined(subject string, parts ...[]mesos.Resource) string {
	all := slices.Concat(parts...)
	if msg := validateUniqueVolumes(all); msg != "" {
		return subject + " use duplicate persistence ID: " + msg
	}
	if msg := validateRevocable(all); msg != "" {
		return subject + " mix revocable and non-revocable resources: " + msg
	}

	for i := range parts {
		if overlapsAny(parts[:i], parts[i]) {
			return "There are overlapping resources in those of " + subject
		}
	}
	return ""
}

// validateGroupResources checks that the resources of a group's tasks and of its executor do not conflict with each
// other.
func validateGroupResources(ex *mesos.ExecutorInfo, tasks []mesos.TaskInfo) string {
	parts := [][]mesos.Resource{ex.Resources}
	for i := range tasks {
		parts = append(parts, tasks[i].Resources)
	}
	return validateCombined("Task group and executor", parts...)
}

// overlapsAny reports whether rs shares a range value, such as a port, or a set item with any of the other lists.
func overlapsAny(others [][]mesos.Resource, rs []mesos.Resource) bool {
	for _, other := range others {
		for i := range other {
			for j := range rs {
				if overlaps(&other[i], &rs[j]) {
					return true
				}
			}
		}
	}
	return false
}

// overlaps reports whether two resources of the same name share a range value or a set item.
func overlaps(a, b *mesos.Resource) bool {
	if a.Name != b.Name {
		return false
	}
	isInB := func(item string) bool { return slices.Contains(b.GetSet().GetItem(), item) }
	return rangesOverlap(a.GetRanges().GetRange(), b.GetRanges().GetRange()) || slices.ContainsFunc(a.GetSet().GetItem(), isInB)
}

func rangesOverlap(a, b []mesos.Value_Range) bool {
	for _, p := range a {
		for _, q := range b {
			if p.Begin <= q.End && q.Begin <= p.End {
				return true
			}
		}
	}
	return false
}

// validateProvider rejects an operation on resources from more than one provider.
func validateProvider(rs []mesos.Resource) string {
	ids := map[string]bool{}
	for i := range rs {
		ids[rs[i].GetProviderID().GetValue()] = true
	}
	switch {
	case len(ids) == 1:
		return ""
	case ids[""]:
		return "Some resources have a resource provider and some do not"
	}

	names := make([]string, 0, len(ids))
	for id := range ids {
		names = append(names, id)
	}
	slices.Sort(names)
	return "The resources have multiple resource providers: " + strings.Join(names, ", ")
}

// formatResource formats a resource for an error message without normalizing it.
func formatResource(r *mesos.Resource) string {
	kind := resourceKind{name: r.Name, template: mesos.Resource{Reservations: reservationsOf(r), Disk: r.Disk}}
	prefix := kind.format(r.GetAllocationInfo().GetRole()) + ":"
	switch valueTypeOf(r) {
	case mesos.RANGES:
		spans := make([]span, 0, len(r.GetRanges().GetRange()))
		for _, x := range r.GetRanges().GetRange() {
			spans = append(spans, span{x.Begin, x.End})
		}
		return prefix + formatSpans(spans)
	case mesos.SET:
		return prefix + "{" + strings.Join(r.GetSet().GetItem(), ", ") + "}"
	}
	return prefix + strconv.FormatFloat(float64(toMilli(r.GetScalar().GetValue()))/1000, 'f', -1, 64)
}
