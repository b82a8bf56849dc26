package core

import (
	"testing"

	"github.com/google/uuid"
)

func TestCopiesShareDataWithTheirOriginalOnly(t *testing.T) {
	const random, otherRandom = "11111111-2222-4333-8444-555555555555", "66666666-7777-4888-8999-aaaaaaaaaaaa"

	// Marathon's UUIDs differ only in their first field.
	neighbor := NewLegacyInstanceID("/db", "0a1b2c3e-5f60-11ee-8c99-0242ac120002")
	for _, source := range []InstanceID{
		NewLegacyInstanceID("/db", "0a1b2c3d-5f60-11ee-8c99-0242ac120002"),
		NewInstanceID("/db", MemberUUID(random, 2)),
	} {
		first := NewInstanceID("/db"+CopyAppSuffix, CopyUUID(random, source))
		second := NewInstanceID("/db", CopyUUID(otherRandom, first))

		if !source.SharesDataWith(first) || !second.SharesDataWith(source) || !second.SharesDataWith(first) {
			t.Errorf("%s, %s and %s do not share their data", source, first, second)
		}
		if source.IsCopy() || first.SharesDataWith(neighbor) || first.SharesDataWith(NewInstanceID("/db", first.UUID())) {
			t.Errorf("%s is a copy, or %s shares its data with a neighbor or with itself", source, first)
		}
		if second.Member() != source.Member() || uuid.Validate(second.UUID()) != nil {
			t.Errorf("the copy of %s is %s", source, second)
		}
		if spec, isInCopyApp := first.CopiedSpec(); spec != "/db" || !isInCopyApp {
			t.Errorf("%s is a copy for %q", first, spec)
		}
	}
}
