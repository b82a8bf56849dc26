package ordered

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

func TestCopyKeepsItsEntries(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var m, snapshot Map[string, int]
	var want map[string]int
	current := map[string]int{}
	for step := range 4000 {
		if step == 2000 {
			snapshot = Copy(&m)
			want = maps.Clone(current)
		}
		key := strconv.Itoa(random.IntN(500))
		if random.IntN(3) == 0 {
			Delete(&m, key)
			delete(current, key)
			continue
		}
		previous, _ := Put(&m, key, step)
		if previous != current[key] {
			t.Fatalf("Put(%q) returned %d, want %d", key, previous, current[key])
		}
		current[key] = step
	}
	if !maps.Equal(maps.Collect(All(&snapshot)), want) || !maps.Equal(maps.Collect(All(&m)), current) {
		t.Error("the map or its copy has wrong entries")
	}
	lookUp := NewCursor(&snapshot, "")
	for _, key := range Keys(&m) {
		got := lookUp(key)
		if got != want[key] {
			t.Errorf("the cursor returns %q = %d, want %d", key, got, want[key])
		}
	}
}

func TestCopiesOfAnEmptyMapAreIndependent(t *testing.T) {
	var m Map[string, int]
	first, second := Copy(&m), Copy(&m)
	Put(&first, "a", 1)

	if Len(&first) != 1 || Len(&second) != 0 || Len(&m) != 0 {
		t.Errorf("the changed copy, the other copy and the original have %d, %d and %d entries", Len(&first), Len(&second), Len(&m))
	}
}

func TestNilInterfaceIsAValue(t *testing.T) {
	var m Map[string, error]
	_, _ = Put(&m, "a", nil)
	value, exists := Get(&m, "a")
	if value != nil || !exists || len(Values(&m)) != 1 {
		t.Errorf("Get = %v, %v, want nil, true", value, exists)
	}
}

func TestIntKeysSortNumerically(t *testing.T) {
	want := []int64{math.MaxInt64, 256, 255, 0, -1, math.MinInt64}
	var m Map[IntKey, int64]
	for _, key := range want {
		Put(&m, KeyOf(key), key)
	}
	var got []int64
	for _, key := range Backward(&m) {
		got = append(got, key)
	}
	if !slices.Equal(got, want) {
		t.Errorf("Backward yields %v, want %v", got, want)
	}
}
