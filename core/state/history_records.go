package state

import (
	"errors"
	"iter"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/ordered"
)

// MaxHistoryRecords is the number of records that are kept for each topic.
const MaxHistoryRecords = 250

// TableHistoryRecord holds one ring buffer of history records for each topic.
var TableHistoryRecord = declareTable("history-records", schema[*core.HistoryRecord]{
	key: historyRecordKey,
	check: func(r *core.HistoryRecord) error {
		if r.Topic == core.TopicAlerts && r.Alert == nil {
			return errors.New("record of an alert has no alert")
		}
		return nil
	},
	load: func(s *State, _ string, r *core.HistoryRecord) {
		ordered.Put(&s.history.records, recordOrder(r.Topic, r.Number), r)
	},
	rows: func(v *View, add func(string, *core.HistoryRecord)) {
		for r := range valuesWithPrefix(&v.history.records, "") {
			add(historyRecordKey(r), r)
		}
	},
})

func historyRecordKey(r *core.HistoryRecord) string {
	return string(r.Topic) + "/" + strconv.Itoa(r.Number%MaxHistoryRecords)
}

// recordOrder returns a key that sorts the records of a topic by their numbers.
func recordOrder(topic core.RecordTopic, number int) string {
	return versionKey(core.PathID(topic), core.Timestamp(number))
}

// HistoryRecords iterates over the records of a topic, newest first.
func (v *View) HistoryRecords(topic core.RecordTopic) iter.Seq[*core.HistoryRecord] {
	return func(yield func(*core.HistoryRecord) bool) {
		prefix := string(topic) + "@"
		ordered.Descend(&v.history.records, prefix+"\xff", func(key string, r *core.HistoryRecord) bool {
			return strings.HasPrefix(key, prefix) && yield(r)
		})
	}
}

// AddHistoryRecord numbers and stores a record. It replaces the oldest record of a topic that has MaxHistoryRecords.
func (s *State) AddHistoryRecord(r core.HistoryRecord) {
	r.Number = 1
	for newest := range s.HistoryRecords(r.Topic) {
		r.Number += newest.Number
		break
	}

	if r.Number > MaxHistoryRecords {
		ordered.Delete(&s.history.records, recordOrder(r.Topic, r.Number-MaxHistoryRecords))
	}
	ordered.Put(&s.history.records, recordOrder(r.Topic, r.Number), &r)
	s.record(TableHistoryRecord, historyRecordKey(&r), &r)
}
