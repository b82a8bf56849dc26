// Package mesos is the driver for an Apache Mesos master. It uses the v1 scheduler HTTP API with protobuf and RecordIO.
//
// The driver finds the leading master and subscribes to it. It converts the master's events to offers.Event values and
// passes them to a callback, the sink. It also converts offers.Call values to HTTP requests. When the stream is lost,
// Marathon exits, but this driver subscribes again and retries indefinitely. No mesos-go type is exposed outside the
// package.
//
//	             +-------------------- session (one stream) --------------------+
//	detector --> | SUBSCRIBE --> RecordIO frames --> decode ----> sink(Event)   |
//	 list, zk,   |                                                              |
//	 file        | Send --> ordered queue --> one connection                    |
//	             |     \--> ack queue ------> few connections                   |
//	             |          (calls are pipelined, in windows)                   |
//	             +--------------------------------------------------------------+
//
// The driver also implements inspect.Engine (operator.go, sandbox.go and exec.go). For this, it calls the operator APIs
// of the master and the agents with the framework's credentials.
//
// The messages come from mesos-go, but the transport is our own (pipeline.go and recordio.go). mesos-go's httpsched
// took 4.6 times the CPU per call, needs a round trip for each ordered call, and by default fails on an event above
// 4 MiB.
//
// The driver follows these rules:
//
//   - The sink is called by one goroutine at a time, in stream order. While the sink blocks, the stream is not read and
//     the heartbeat timeout is paused. The sink must return soon after Close is called.
//   - A call belongs to the stream that was current when the call was queued. When that stream ends, its queued calls
//     are dropped, and the state machine repeats them after the next Subscribed event.
//   - The state machine cannot know that a launch was never sent. The driver therefore reports TASK_DROPPED with the
//     reason MASTER_DISCONNECTED for each task of a dropped ACCEPT call, as the C++ driver of Mesos does.
//   - An ACCEPT is sent only if all its offers were received on the current stream.
//   - Acknowledgments are sent in no particular order and may overtake other calls. This is safe because an agent sends
//     the next update of a task only after the previous update was acknowledged, so two acknowledgments for one task
//     never race. TEARDOWN is sent only after all queued acknowledgments.
//   - If a queue is full, the driver ends the stream instead of silently dropping a call.
//   - Credentials never appear in logs, errors or String results.
package mesos
