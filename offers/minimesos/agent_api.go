package minimesos

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"syscall"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	api "github.com/mesos/mesos-go/api/v1/lib/agent"
)

// handleV1 serves an agent's POST /api/v1. It supports the health, version, sandbox file and session calls.
func (n *node) handleV1(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Content-Type") == typeRecordIO {
		n.attachInput(w, r)
		return
	}

	call := &api.Call{}
	if !readCall(w, r, call) {
		return
	}
	if call.Type == api.Call_LAUNCH_NESTED_CONTAINER_SESSION {
		n.launchSession(w, r, call.LaunchNestedContainerSession)
		return
	}

	asJSON, ok := acceptedCodec(w, r)
	if !ok {
		return
	}

	resp, res := n.handleCall(call)
	if resp == nil {
		res.write(w)
		return
	}
	writeMessage(w, resp, asJSON)
}

// writeMessage writes the response message of an operator or agent API call as JSON or protobuf.
func writeMessage(w http.ResponseWriter, resp interface{ Marshal() ([]byte, error) }, asJSON bool) {
	if asJSON {
		w.Header().Set("Content-Type", typeJSON)
		w.Write(appendJSON(nil, resp)) //nolint:errcheck // the client is gone
		return
	}

	data, err := resp.Marshal()
	if err != nil {
		writeText(w, http.StatusInternalServerError, err.Error())
		return
	}
	w.Header().Set("Content-Type", typeProtobuf)
	w.Write(data) //nolint:errcheck // the client is gone
}

// handleCall handles an agent API call. It returns a response message, or nil and an HTTP status.
func (n *node) handleCall(call *api.Call) (*api.Response, httpResult) {
	switch call.Type {
	case api.Call_UNKNOWN:
		return nil, badRequest("Failed to validate agent::Call: Expecting 'type' to be present")
	case api.Call_GET_HEALTH:
		return &api.Response{Type: api.Response_GET_HEALTH, GetHealth: &api.Response_GetHealth{Healthy: true}}, httpResult{}
	case api.Call_GET_VERSION:
		return &api.Response{Type: api.Response_GET_VERSION,
			GetVersion: &api.Response_GetVersion{VersionInfo: mesos.VersionInfo{Version: mesosVersion}}}, httpResult{}
	case api.Call_GET_EXECUTORS:
		return &api.Response{Type: api.Response_GET_EXECUTORS, GetExecutors: n.listExecutors()}, httpResult{}

	case api.Call_LIST_FILES:
		if call.ListFiles == nil {
			return nil, badRequest("Failed to validate agent::Call: Expecting 'list_files' to be present")
		}
		return n.listFiles(call.ListFiles.Path)
	case api.Call_READ_FILE:
		if call.ReadFile == nil {
			return nil, badRequest("Failed to validate agent::Call: Expecting 'read_file' to be present")
		}
		return n.readFile(call.ReadFile)
	case api.Call_WAIT_NESTED_CONTAINER:
		return n.waitSession(call.WaitNestedContainer.GetContainerID())
	case api.Call_REMOVE_NESTED_CONTAINER:
		n.sessions.Delete(call.RemoveNestedContainer.GetContainerID().Value)
		return nil, httpResult{status: http.StatusOK}
	}

	return nil, httpResult{http.StatusNotImplemented, "The call " + call.Type.String() + " is not supported"}
}

// listExecutors returns the executors that have a task or are still exiting. An exiting executor has only its IDs.
func (n *node) listExecutors() *api.Response_GetExecutors {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	keys := maps.Clone(n.exitingCommandExecutors)
	maps.Copy(keys, n.exitingDefaultExecutors)

	infos := map[taskKey]mesos.ExecutorInfo{}
	for key, t := range n.tasks {
		if t.executor != nil {
			key.task = t.executor.ExecutorID.Value
			infos[key] = *t.executor
		} else { // A command executor inherits these fields from its task.
			command := &mesos.CommandInfo{URIs: t.info.Command.GetURIs(), Environment: t.info.Command.GetEnvironment()}
			infos[key] = mesos.ExecutorInfo{
				Command:   command,
				Container: t.info.Container,
				Labels:    t.info.Labels,
				Discovery: t.info.Discovery,
			}
		}
		keys[key] = true
	}

	list := &api.Response_GetExecutors{}
	for key := range keys {
		info := infos[key]
		info.ExecutorID = mesos.ExecutorID{Value: key.task}
		info.FrameworkID = &mesos.FrameworkID{Value: key.framework}
		list.Executors = append(list.Executors, api.Response_GetExecutors_Executor{ExecutorInfo: info})
	}
	return list
}

func (n *node) listFiles(virtual string) (*api.Response, httpResult) {
	entries, err := os.ReadDir(n.c.sandboxPath(virtual))
	if err != nil {
		return nil, httpResult{status: http.StatusNotFound}
	}

	resp := &api.Response{Type: api.Response_LIST_FILES, ListFiles: &api.Response_ListFiles{}}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			continue // the file was removed after the listing
		}

		size := uint64(info.Size())
		f := mesos.FileInfo{
			Path:  filepath.Join(virtual, e.Name()),
			Size_: &size,
			Mtime: &mesos.TimeInfo{Nanoseconds: info.ModTime().UnixNano()},
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			f.Nlink = new(int32(stat.Nlink))
			f.Mode = new(uint32(stat.Mode))
			f.UID = new(userName(stat.Uid))
			f.GID = new(groupName(stat.Gid))
		}
		resp.ListFiles.FileInfos = append(resp.ListFiles.FileInfos, f)
	}
	return resp, httpResult{}
}

func (n *node) readFile(call *api.Call_ReadFile) (*api.Response, httpResult) {
	hostPath := n.c.sandboxPath(call.Path)
	if hostPath == "" {
		return nil, httpResult{status: http.StatusNotFound}
	}

	length := int64(-1)
	if call.Length != nil {
		length = int64(min(*call.Length, maxReadBytes))
	}

	data, size, err := readChunk(hostPath, int64(call.Offset), length)
	if err != nil {
		return nil, badRequest("%s", err.Error())
	}
	return &api.Response{Type: api.Response_READ_FILE, ReadFile: &api.Response_ReadFile{Size_: uint64(size),
		Data: append([]byte{}, data...)}}, httpResult{}
}

// readCall decodes an operator API call from JSON or protobuf. On failure it writes an error response and returns
// false.
func readCall(w http.ResponseWriter, r *http.Request, call interface{ Unmarshal([]byte) error }) bool {
	if r.Method != http.MethodPost {
		rejectNonPost(w, r)
		return false
	}
	contentType, ok := contentTypeOf(w, r)
	if !ok {
		return false
	}

	body, err := readBody(r)
	if err != nil {
		return false // the client is gone
	}

	if contentType == typeProtobuf {
		if call.Unmarshal(body) != nil {
			badRequest("Failed to parse body into Call protobuf").write(w)
			return false
		}
		return true
	}
	if err := parseJSON(body, call, "Call"); err != nil {
		badRequest("%s", err.Error()).write(w)
		return false
	}
	return true
}
