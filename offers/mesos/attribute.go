package mesos

import (
	"slices"
	"sort"
	"strconv"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core"
	"stadion/offers"
)

// stringAttributes converts agent attributes to the string form that is used to evaluate constraints. It keeps the
// order of the attributes.
func stringAttributes(list []mesos.Attribute) []core.Attribute {
	if len(list) == 0 {
		return nil
	}

	out := make([]core.Attribute, len(list))
	for i := range list {
		out[i] = core.Attribute{Name: list[i].Name, Value: formatAttribute(&list[i])}
	}
	return out
}

func formatAttribute(a *mesos.Attribute) string {
	switch a.Type {
	case mesos.TEXT:
		return a.GetText().GetValue()
	case mesos.SCALAR:
		return offers.FormatScalar(a.GetScalar().GetValue())
	case mesos.RANGES:
		return formatRanges(a.GetRanges().GetRange())
	case mesos.SET:
		items := slices.Clone(a.GetSet().GetItem())
		sort.Strings(items)
		return "{" + strings.Join(items, ",") + "}"
	default:
		return ""
	}
}

// typedAttributes converts agent attributes to the typed form that the API shows.
func typedAttributes(list []mesos.Attribute) []offers.Attribute {
	if len(list) == 0 {
		return nil
	}

	out := make([]offers.Attribute, len(list))
	for i := range list {
		a, dst := &list[i], &out[i]
		dst.Name = a.Name
		switch a.Type {
		case mesos.TEXT:
			dst.Text = new(a.GetText().GetValue())
		case mesos.SCALAR:
			dst.Scalar = new(a.GetScalar().GetValue())
		case mesos.RANGES:
			for _, r := range a.GetRanges().GetRange() {
				dst.Ranges = append(dst.Ranges, offers.Range{Begin: r.Begin, End: r.End})
			}
		case mesos.SET:
			dst.Items = slices.Clone(a.GetSet().GetItem())
		}
	}
	return out
}

func formatRanges(ranges []mesos.Value_Range) string {
	sorted := slices.Clone(ranges)
	sort.SliceStable(sorted, func(i, j int) bool { return sorted[i].Begin < sorted[j].Begin })

	b := []byte{'['}
	for i, r := range sorted {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, r.Begin, 10)
		b = append(b, '-')
		b = strconv.AppendUint(b, r.End, 10)
	}
	return string(append(b, ']'))
}
