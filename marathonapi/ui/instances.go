package ui

import (
	"net/url"
	"path"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// instancePage is the template data for the pages of an instance: overview, log, files and shell. The URL contains
// either the instance ID or the ID of one of its tasks, which may have terminated.
type instancePage struct {
	types.InstanceStatus
	Ref       client.TaskRef
	Tab       string // "", "log", "files" or "shell"
	Stream    string
	Lines     *logExcerpt
	MoreLines string // number of lines to request when the user clicks the link to earlier lines
	Dir       types.Directory
	Problem   string

	Charts *chartPanel
}

func (p *page) serveInstance(rest string) error {
	id, tab, _ := strings.Cut(rest, "/")
	i := &instancePage{Ref: client.TaskRef{ID: id}, Tab: tab}
	if id == "" {
		return p.redirect("apps")
	}

	if task := p.Query.Get("task"); tab == "log" && strings.HasPrefix(task, id+".") {
		i.Ref.ID = task
	}
	if err := p.get("/v2/status/instances/"+i.Ref.ID, &i.InstanceStatus); err != nil {
		return err
	}
	if id == format.ShortID(id) {
		return p.redirect(path.Join("instances", string(i.ID), tab))
	}

	p.Section = "apps"
	return p.serveInstanceTab(i)
}

func (p *page) serveInstanceTab(i *instancePage) error {
	switch i.Tab {
	case "log":
		p.loadLog(i)

		// The refreshes stay with the task that is shown. They would otherwise replace the lines of a crash with those of the next launch.
		if i.Ref.ID == string(i.ID) && len(i.Tasks) == 1 {
			p.RefreshQuery += "&task=" + url.QueryEscape(string(i.Tasks[0]))
		}
	case "files":
		dir, err := p.api.Files(p.r.Context(), i.Ref, p.Query.Get("path"))
		if err != nil {
			i.Problem = err.Error()
		}
		from := min(p.offset(), len(dir.Files))
		dir.Total = len(dir.Files)
		dir.Files = dir.Files[from:min(len(dir.Files), from+types.DefaultLimit)]
		i.Dir = dir
	case "shell": // The page's script opens the connection, so there is nothing to load.
	default:
		i.Tab = ""
		i.Lines = p.readExcerpt(i.Ref)
		if i.Status != core.StatusEnded {
			i.Charts = p.loadInstanceCharts(i.ID)
		}
	}
	return p.render("instance", format.ShortID(i.ID)+" of "+string(i.Spec), i)
}

// The initial and maximum number of lines on a log page. A search covers the last maxLogLines lines.
const (
	defaultLogLines = 300
	maxLogLines     = 10000
)

func (p *page) loadLog(i *instancePage) {
	lines, _ := strconv.Atoi(p.Query.Get("lines"))
	lines = min(max(lines, defaultLogLines), maxLogLines)

	// Unless the user chose a stream, show the first one that has output. For a failed task, try stderr first.
	streams := []string{"stdout", "stderr"}
	if chosen := p.Query.Get("stream"); chosen != "" {
		streams = []string{chosen}
	} else if i.Failed || i.Note != "" {
		streams = []string{"stderr", "stdout"}
	}

	for _, stream := range streams {
		i.Stream = stream
		if id := p.Query.Get("at"); id != "" {
			i.Lines = p.readLogAt(i.Ref, stream, id)
			return
		}

		i.Lines = p.readLog(i.Ref, stream, lines, strings.TrimSpace(p.Query.Get("find")))
		if len(i.Lines.Lines) > 0 {
			p.RefreshQuery = p.URLWith("stream", i.Stream)
			break
		}
	}

	if i.Lines.Cut && lines < maxLogLines {
		i.MoreLines = strconv.Itoa(4 * lines)
	}
}

// EntryPath returns the path of an entry in the displayed directory.
func (i *instancePage) EntryPath(name string) string { return path.Join("/", i.Dir.Path, name) }

// Container returns the name of a task's container within its pod.
func (*instancePage) Container(id core.TaskID) string {
	name, _ := core.ParseTaskID(id)
	return name.Container
}
