package ui

import (
	"path"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/words"
	"stadion/marathonapi/client"
	"stadion/marathonapi/status"
)

// instancePage is U-52 and U-53. An instance is named by its id or by that of a task, which may have ended.
type instancePage struct {
	status.Instance
	Ref     client.TaskRef
	Tab     string // empty, log, files or shell
	Stream  string
	Lines   *excerpt
	More    string // lines that the link to earlier ones asks for
	Dir     client.Directory
	Problem string
}

func (p *page) instance(rest string) error {
	id, tab, _ := strings.Cut(rest, "/")
	i := &instancePage{Ref: client.TaskRef{ID: id}, Tab: tab}
	if id == "" {
		return p.redirect("apps")
	}
	if err := p.get("/v2/status/instances/"+id, &i.Instance); err != nil {
		return err
	}
	if id == words.Short(id) {
		return p.redirect(path.Join("instances", string(i.ID), tab))
	}
	p.Section = "apps"
	return p.instanceTab(i)
}

func (p *page) instanceTab(i *instancePage) error {
	switch i.Tab {
	case "log":
		p.log(i)
	case "files":
		dir, err := p.api.Files(p.r.Context(), i.Ref, p.Query.Get("path"))
		if err != nil {
			i.Problem = err.Error()
		}
		from := min(p.offset(), len(dir.Files))
		dir.Total, dir.Files = len(dir.Files), dir.Files[from:min(len(dir.Files), from+status.DefaultLimit)]
		i.Dir = dir
	case "shell":
	default:
		i.Tab, i.Lines = "", p.excerpt(i.Ref, "", 2*lastLines, "")
	}
	return p.render("instance", words.Short(i.ID)+" of "+string(i.Spec), i)
}

// Lines of the page of a log: at first, and at most, which is also how far a search looks back.
const (
	logLines    = 300
	maxLogLines = 10000
)

func (p *page) log(i *instancePage) {
	lines, _ := strconv.Atoi(p.Query.Get("lines"))
	lines = min(max(lines, logLines), maxLogLines)
	// Unless one is chosen, the stream that has something to say; of a task that failed, rather stderr.
	streams := []string{"stdout", "stderr"}
	if chosen := p.Query.Get("stream"); chosen != "" {
		streams = []string{chosen}
	} else if i.Failed || i.Note != "" {
		streams = []string{"stderr", "stdout"}
	}
	for _, i.Stream = range streams {
		if i.Lines = p.excerpt(i.Ref, i.Stream, lines, p.Query.Get("find")); len(i.Lines.Lines) > 0 {
			p.Live = p.With("stream", i.Stream)
			break
		}
	}
	if i.Lines.Cut && lines < maxLogLines {
		i.More = strconv.Itoa(4 * lines)
	}
}

// Below is the path of something in the directory that is shown.
func (i *instancePage) Below(name string) string { return path.Join("/", i.Dir.Path, name) }

// Container is the name that a task has in its pod.
func (*instancePage) Container(id core.TaskID) string {
	name, _ := core.ParseTaskID(id)
	return name.Container
}
