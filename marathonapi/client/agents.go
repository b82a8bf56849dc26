package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"stadion/core"
)

// The states of an agent.
const (
	AgentReady       = "Ready"
	AgentDraining    = "Draining"    // takes nothing new, and instances have yet to leave
	AgentDrained     = "Drained"     // takes nothing new, and only instances with persistent volumes are left
	AgentUnreachable = "Unreachable" // its engine does not hear from it, or does not answer
)

// Resources are amounts of what instances share on an agent; Mem and Disk in MiB.
type Resources struct {
	CPUs float64 `json:"cpus"`
	Mem  float64 `json:"mem"`
	Disk float64 `json:"disk"`
	GPUs float64 `json:"gpus"`
}

// Capacity is what there is of resources. Used counts what others than this server run, too.
type Capacity struct {
	Total Resources `json:"total"`
	Used  Resources `json:"used"`
	Free  Resources `json:"free"`
}

// Agent is a machine that runs tasks, on any engine (U-25).
type Agent struct {
	ID         string            `json:"id"`
	Host       string            `json:"host"`
	Engine     string            `json:"engine"`
	State      string            `json:"state"` // AgentReady …
	Region     string            `json:"region,omitempty"`
	Zone       string            `json:"zone,omitempty"`
	Attributes map[string]string `json:"attributes"`
	Capacity
	Instances int        `json:"instances"` // of this server, whoever may see them
	Apps      []AgentApp `json:"apps"`      // that the reader may see, most memory first; in lists the first 16
	Drain     *Drain     `json:"drain,omitempty"`
}

// AgentApp is what one app or pod has on an agent.
type AgentApp struct {
	ID        core.PathID       `json:"id"`
	Instances []core.InstanceID `json:"instances"`
	Used      Resources         `json:"used"`            // by all of them
	Stays     bool              `json:"stays,omitempty"` // its persistent volumes keep it on a drained agent
}

// Drain is how far the draining of an agent has come.
type Drain struct {
	Since    core.Timestamp `json:"since,omitzero"`
	By       string         `json:"by,omitempty"`       // user, else address
	External bool           `json:"external,omitempty"` // ordered at the engine, and only to be ended there
	// Moving is the number of instances that have yet to leave the agent. The drain is complete when it is 0.
	Moving int `json:"moving"`
	// Finishing is the part of Moving that is not replaced elsewhere: runs of jobs, and terminating instances that
	// have persistent volumes or whose app was deleted.
	Finishing int `json:"finishing"`
	// Staying is the number of instances that keep running on the agent because their persistent volumes are there.
	Staying int `json:"staying"`
}

// AgentList is one page of the agents: those that are not ready first, then by host.
type AgentList struct {
	Room     string         `json:"room"` // the sentence about the largest instance that fits (U-56)
	Capacity                // of all agents; only ready ones count as free
	States   map[string]int `json:"states"`  // how many of all agents are in each
	Matches  int            `json:"matches"` // how many there are on all pages
	Agents   []Agent        `json:"agents"`
	Problems []string       `json:"problems,omitempty"` // a sentence for each engine that does not answer
}

// AgentQuery chooses a page of agents.
type AgentQuery struct {
	// Search are words that all have to match: a part of host or id, is:draining, engine:mesos, or rack:r1 for an
	// attribute.
	Search        string
	Offset, Limit int // Limit 0: 50; at most 1,000
}

// DrainResult is the answer to the begin or the end of a drain.
type DrainResult struct {
	DryRun   bool   `json:"dryRun,omitempty"`
	Sentence string `json:"sentence"` // what happens, or would
	Agent    Agent  `json:"agent"`    // as it is now, or would be
}

// Agents lists agents of all engines.
func (c *Client) Agents(ctx context.Context, q AgentQuery) (list AgentList, err error) {
	v := url.Values{"q": {q.Search}, "offset": {strconv.Itoa(q.Offset)}, "limit": {strconv.Itoa(q.Limit)}}
	err = c.Get(ctx, "/v2/agents?"+v.Encode(), &list)
	return list, err
}

// Agent finds an agent by its id or its host.
func (c *Client) Agent(ctx context.Context, name string) (a Agent, err error) {
	err = c.Get(ctx, "/v2/agents/"+url.PathEscape(name), &a)
	return a, err
}

// Drain keeps new instances off an agent and moves those that run there. It does not wait for them: Drain.Moving of
// the agent becomes 0.
func (c *Client) Drain(ctx context.Context, name string, dryRun bool) (DrainResult, error) {
	return c.setDrain(ctx, http.MethodPost, name, dryRun)
}

// EndDrain lets an agent take instances again. None moves back.
func (c *Client) EndDrain(ctx context.Context, name string, dryRun bool) (DrainResult, error) {
	return c.setDrain(ctx, http.MethodDelete, name, dryRun)
}

func (c *Client) setDrain(ctx context.Context, method, name string, dryRun bool) (r DrainResult, err error) {
	err = c.Do(ctx, method, "/v2/agents/"+url.PathEscape(name)+"/drain?dryRun="+strconv.FormatBool(dryRun), nil, &r)
	return r, err
}
