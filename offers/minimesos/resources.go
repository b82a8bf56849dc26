package minimesos

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// resourceKind is a mesos.Resource without its amount and allocation. Resources of the same kind can be added together.
// Kinds are interned, so they can be compared by pointer.
type resourceKind struct {
	name      string
	valueType mesos.Value_Type
	template  mesos.Resource // has no amount, allocation info or deprecated role fields
	role      string         // role of the last reservation; "" if unreserved
}

// isPersistent reports whether the resource is a persistent volume.
func (k *resourceKind) isPersistent() bool {
	return k.template.Disk != nil && k.template.Disk.Persistence != nil
}

type span struct{ begin, end uint64 }

// quantity is an amount of one resource kind. Scalars are stored in thousandths, the precision that Mesos uses. Ranges
// are sorted, disjoint and not adjacent. Sets are sorted.
type quantity struct {
	kind  *resourceKind
	milli int64
	spans []span
	items []string
}

func (q quantity) empty() bool {
	return q.milli <= 0 && len(q.spans) == 0 && len(q.items) == 0
}

// resources holds at most one quantity of each kind. Its methods return new values and never modify the spans of their
// arguments.
type resources []quantity

// resourceKinds interns the resource kinds of one cluster. The cluster's lock guards it.
type resourceKinds struct {
	plain map[string]*resourceKind // unreserved kinds by name; avoids the cost of kindKey
	other map[string]*resourceKind
}

func newResourceKinds() *resourceKinds {
	return &resourceKinds{plain: map[string]*resourceKind{}, other: map[string]*resourceKind{}}
}

func valueTypeOf(r *mesos.Resource) mesos.Value_Type {
	if r.Type == nil {
		return mesos.SCALAR
	}
	return *r.Type
}

// intern returns the interned kind of r. It first converts the deprecated role and reservation fields to a reservations
// list, so both formats have the same kind.
func (kinds *resourceKinds) intern(r *mesos.Resource) *resourceKind {
	valueType := valueTypeOf(r)
	hasNoRole := r.Role == nil || *r.Role == "*"
	isUnreserved := hasNoRole && len(r.Reservations) == 0 && r.Reservation == nil
	hasSpecialSource := r.Disk != nil || r.ProviderID != nil
	hasSpecialUse := r.Revocable != nil || r.Shared != nil
	simple := isUnreserved && !hasSpecialSource && !hasSpecialUse
	if simple {
		if kind := kinds.plain[r.Name]; kind != nil && kind.valueType == valueType {
			return kind
		}
	}

	template := mesos.Resource{
		ProviderID:   r.ProviderID,
		Name:         r.Name,
		Type:         valueType.Enum(),
		Reservations: reservationsOf(r),
		Disk:         r.Disk,
		Revocable:    r.Revocable,
		Shared:       r.Shared,
	}
	key := kindKey(template)
	if kind := kinds.other[key]; kind != nil {
		return kind
	}

	kind := &resourceKind{name: r.Name, valueType: valueType, template: template}
	if n := len(template.Reservations); n > 0 && template.Reservations[n-1].Role != nil {
		kind.role = *template.Reservations[n-1].Role
	}
	kinds.other[key] = kind
	if simple {
		kinds.plain[r.Name] = kind
	}
	return kind
}

// kindKey returns a key that is equal for resources of the same kind. As in Mesos, the order of labels does not affect
// the kind. Neither do the container path, the mode or the principal of a persistent volume.
func kindKey(template mesos.Resource) string {
	stack := slices.Clone(template.Reservations)
	for i := range stack {
		if stack[i].Labels == nil {
			continue
		}
		labels := slices.Clone(stack[i].Labels.Labels)
		slices.SortFunc(labels, func(a, b mesos.Label) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.GetValue(), b.GetValue()))
		})
		stack[i].Labels = &mesos.Labels{Labels: labels}
	}

	template.Reservations = stack
	if d := template.Disk; d != nil && d.Persistence != nil {
		template.Disk = &mesos.Resource_DiskInfo{Source: d.Source,
			Persistence: &mesos.Resource_DiskInfo_Persistence{ID: d.Persistence.ID}}
	}

	// Build the key with Marshal. String is not suitable, because it prints pointer addresses for optional fields
	// inside lists.
	data, err := template.Marshal()
	if err != nil { // Marshal fails if a required field is missing, but the JSON encoder does not
		data = appendJSON(nil, &template)
	}
	return string(data)
}

// reservationsOf returns the reservations of r as a list. If r uses the deprecated role and reservation fields, they
// are converted.
func reservationsOf(r *mesos.Resource) []mesos.Resource_ReservationInfo {
	if len(r.Reservations) > 0 {
		return r.Reservations
	}
	if r.Role == nil || *r.Role == "*" {
		return nil
	}

	info := mesos.Resource_ReservationInfo{Role: r.Role, Type: mesos.Resource_ReservationInfo_STATIC.Enum()}
	if r.Reservation != nil {
		info.Type = mesos.Resource_ReservationInfo_DYNAMIC.Enum()
		info.Principal, info.Labels = r.Reservation.Principal, r.Reservation.Labels
	}
	return []mesos.Resource_ReservationInfo{info}
}

func toMilli(v float64) int64 { return int64(math.Round(v * 1000)) }

// quantityOf converts a Mesos resource to a quantity.
func (kinds *resourceKinds) quantityOf(r *mesos.Resource) quantity {
	q := quantity{kind: kinds.intern(r)}
	switch q.kind.valueType {
	case mesos.SCALAR:
		q.milli = toMilli(r.GetScalar().GetValue())
	case mesos.RANGES:
		for _, x := range r.GetRanges().GetRange() {
			q.spans = append(q.spans, span{x.Begin, x.End})
		}
		q.spans = mergeSpans(q.spans)
	case mesos.SET:
		q.items = slices.Clone(r.GetSet().GetItem())
		slices.Sort(q.items)
		q.items = slices.Compact(q.items)
	}
	return q
}

// fromProto converts a list of resources, merging those of the same kind.
func (kinds *resourceKinds) fromProto(rs []mesos.Resource) resources {
	b := make(resources, 0, len(rs))
	for i := range rs {
		b = b.add(kinds.quantityOf(&rs[i]))
	}
	return b
}

func (b resources) find(kind *resourceKind) int {
	for i := range b {
		if b[i].kind == kind {
			return i
		}
	}
	return -1
}

// add returns b with q added. It may modify the underlying array of b.
func (b resources) add(q quantity) resources {
	if q.empty() {
		return b
	}

	i := b.find(q.kind)
	if i < 0 {
		return append(b, q)
	}

	switch q.kind.valueType {
	case mesos.SCALAR:
		b[i].milli += q.milli
	case mesos.RANGES:
		b[i].spans = mergeSpans(slices.Concat(b[i].spans, q.spans))
	case mesos.SET:
		b[i].items = slices.Concat(b[i].items, q.items)
		slices.Sort(b[i].items)
		b[i].items = slices.Compact(b[i].items)
	}
	return b
}

func (b resources) clone() resources { return slices.Clone(b) }

func (b resources) plus(other resources) resources {
	sum := make(resources, len(b), len(b)+len(other))
	copy(sum, b)
	for _, q := range other {
		sum = sum.add(q)
	}
	return sum
}

// minus returns b with the given resources subtracted. Resources that b does not contain are ignored.
func (b resources) minus(other resources) resources {
	rest := b.clone()
	for _, q := range other {
		i := rest.find(q.kind)
		if i < 0 {
			continue
		}
		switch q.kind.valueType {
		case mesos.SCALAR:
			rest[i].milli -= q.milli
		case mesos.RANGES:
			rest[i].spans = subtractSpans(rest[i].spans, q.spans)
		case mesos.SET:
			rest[i].items = slices.DeleteFunc(slices.Clone(rest[i].items), func(s string) bool {
				_, found := slices.BinarySearch(q.items, s)
				return found
			})
		}
	}
	return slices.DeleteFunc(rest, quantity.empty)
}

// contains reports whether b includes all of the given resources.
func (b resources) contains(other resources) bool {
	for _, q := range other {
		if q.empty() {
			continue
		}
		i := b.find(q.kind)
		if i < 0 {
			return false
		}

		switch q.kind.valueType {
		case mesos.SCALAR:
			if b[i].milli < q.milli {
				return false
			}
		case mesos.RANGES:
			if !spansContain(b[i].spans, q.spans) {
				return false
			}
		case mesos.SET:
			for _, s := range q.items {
				if _, found := slices.BinarySearch(b[i].items, s); !found {
					return false
				}
			}
		}
	}
	return true
}

// scalar returns the total of the named scalar resource across all kinds, in thousandths.
func (b resources) scalar(name string) int64 {
	var sum int64
	for i := range b {
		if b[i].kind.valueType == mesos.SCALAR && b[i].kind.name == name {
			sum += b[i].milli
		}
	}
	return sum
}

// filter returns the quantities whose kind satisfies the predicate.
func (b resources) filter(keep func(*resourceKind) bool) resources {
	var out resources
	for _, q := range b {
		if keep(q.kind) {
			out = append(out, q)
		}
	}
	return out
}

// offerRank returns a quantity's sort rank in an offer. As in Mesos, ranges and sets come first, then reserved scalars,
// then other scalars.
func (q quantity) offerRank() int {
	switch {
	case q.kind.valueType != mesos.SCALAR:
		return 0
	case q.kind.role != "":
		return 1
	}
	return 2
}

// inOfferOrder returns the resources sorted by offerRank.
func (b resources) inOfferOrder() resources {
	byRank := func(x, y quantity) int { return x.offerRank() - y.offerRank() }
	if slices.IsSortedFunc(b, byRank) {
		return b
	}
	sorted := b.clone()
	slices.SortStableFunc(sorted, byRank)
	return sorted
}

func mergeSpans(s []span) []span {
	if len(s) < 2 {
		return s
	}

	slices.SortFunc(s, func(a, b span) int { return cmp.Compare(a.begin, b.begin) })
	out := s[:1]
	for _, x := range s[1:] {
		last := &out[len(out)-1]
		if x.begin <= last.end || x.begin == last.end+1 {
			last.end = max(last.end, x.end)
		} else {
			out = append(out, x)
		}
	}
	return out
}

func subtractSpans(from, cut []span) []span {
	out := make([]span, 0, len(from)+len(cut))
	for _, f := range from {
		for _, c := range cut {
			if c.end < f.begin || c.begin > f.end {
				continue
			}
			if c.begin > f.begin {
				out = append(out, span{f.begin, c.begin - 1})
			}
			if c.end >= f.end {
				f.begin = f.end + 1
				break
			}
			f.begin = c.end + 1
		}
		if f.begin <= f.end {
			out = append(out, f)
		}
	}
	return out
}

func spansContain(all, part []span) bool {
	for _, p := range part {
		ok := false
		for _, a := range all {
			if a.begin <= p.begin && p.end <= a.end {
				ok = true
				break
			}
		}
		if !ok {
			return false
		}
	}
	return true
}

// toProto converts the resources to protobuf messages. If a role is given, they are marked as allocated to it.
func (b resources) toProto(role string) []mesos.Resource {
	out := make([]mesos.Resource, len(b))
	var alloc *mesos.Resource_AllocationInfo
	if role != "" {
		alloc = &mesos.Resource_AllocationInfo{Role: &role}
	}

	for i, q := range b {
		out[i] = q.kind.template
		out[i].AllocationInfo = alloc
		switch q.kind.valueType {
		case mesos.SCALAR:
			out[i].Scalar = &mesos.Value_Scalar{Value: float64(q.milli) / 1000}
		case mesos.RANGES:
			rs := make([]mesos.Value_Range, len(q.spans))
			for j, s := range q.spans {
				rs[j] = mesos.Value_Range{Begin: s.begin, End: s.end}
			}
			out[i].Ranges = &mesos.Value_Ranges{Range: rs}
		case mesos.SET:
			out[i].Set = &mesos.Value_Set{Item: q.items}
		}
	}
	return out
}

// format formats the resources as Mesos does in error messages.
func (b resources) format(role string) string {
	parts := make([]string, len(b))
	for i, q := range b {
		parts[i] = q.kind.format(role) + ":" + q.formatAmount()
	}
	return strings.Join(parts, "; ")
}

func (q quantity) formatAmount() string {
	switch q.kind.valueType {
	case mesos.RANGES:
		return formatSpans(q.spans)
	case mesos.SET:
		return "{" + strings.Join(q.items, ", ") + "}"
	}
	return strconv.FormatFloat(float64(q.milli)/1000, 'f', -1, 64)
}

func formatSpans(spans []span) string {
	parts := make([]string, len(spans))
	for i, s := range spans {
		parts[i] = fmt.Sprintf("%d-%d", s.begin, s.end)
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// format formats the resource name with its allocation, reservations and disk info.
func (k *resourceKind) format(role string) string {
	var s strings.Builder
	s.WriteString(k.name)
	if role != "" {
		s.WriteString("(allocated: " + role + ")")
	}

	if len(k.template.Reservations) > 0 {
		parts := make([]string, len(k.template.Reservations))
		for i := range k.template.Reservations {
			parts[i] = formatReservation(&k.template.Reservations[i])
		}
		s.WriteString("(reservations: [" + strings.Join(parts, ",") + "])")
	}
	if d := k.template.Disk; d != nil {
		s.WriteString("[" + formatDisk(d) + "]")
	}
	return s.String()
}

func formatReservation(r *mesos.Resource_ReservationInfo) string {
	out := "(" + r.GetType().String() + "," + r.GetRole()
	if r.Principal != nil {
		out += "," + *r.Principal
	}

	if labels := r.GetLabels().GetLabels(); len(labels) > 0 {
		parts := make([]string, len(labels))
		for i, l := range labels {
			parts[i] = l.Key
			if l.Value != nil {
				parts[i] += ": " + *l.Value
			}
		}
		out += ",{" + strings.Join(parts, ", ") + "}"
	}
	return out + ")"
}

func formatDisk(d *mesos.Resource_DiskInfo) string {
	if d.Persistence == nil {
		return ""
	}
	out := d.Persistence.ID
	if d.Volume != nil {
		out += ":" + d.Volume.ContainerPath
	}
	return out
}
