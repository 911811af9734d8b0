package api

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The kinds of URLs that a cluster can call.
const (
	AlertHeartbeat = "heartbeat"
	AlertWebhook   = "webhook"
)

// MaxAlertURL limits the length of a URL, in bytes.
const MaxAlertURL = 2048

const maxClusterName = 64

// AlertLabel returns how output refers to a URL, such as "webhook" or "webhook oncall".
func AlertLabel(kind, name string) string { return strings.TrimSpace(kind + " " + name) }

// Alert describes a URL that is set. No route returns the URL itself.
type Alert struct {
	Kind string `json:"kind"`
	// Name is absent for the heartbeat URL and the default webhook.
	Name string `json:"name,omitempty"`
	// Format and Language describe a webhook's messages.
	Format   string    `json:"format,omitempty"`
	Language string    `json:"language,omitempty"`
	Changed  time.Time `json:"changed"`
	By       string    `json:"by,omitempty"`
}

// AlertList lists the URLs that are set.
type AlertList struct {
	Alerts []Alert `json:"alerts"`
	// ClusterName is what messages call the cluster. It is present if a webhook is set.
	ClusterName string `json:"cluster_name,omitempty"`
}

// AlertRequest sets or removes a URL.
type AlertRequest struct {
	// Kind is heartbeat or webhook.
	Kind string `json:"kind"`
	// URL is empty to remove it.
	URL string `json:"url,omitempty"`
	By  string `json:"by,omitempty"`
	// Name selects one of several webhooks. It is empty for the default webhook.
	Name string `json:"name,omitempty"`
	// Format is the format of a webhook's messages. By default, the URL's host chooses it.
	Format string `json:"format,omitempty"`
	// Language is en, which is the default, or zh-CN.
	Language string `json:"language,omitempty"`
	// Secret is the webhook's signing secret, integration key or token. No route returns it.
	Secret string `json:"secret,omitempty"`
	// ClusterName, unless it is empty, replaces the cluster's name in the messages of all webhooks.
	ClusterName string `json:"cluster_name,omitempty"`
}

func (r *AlertRequest) hasSettings() bool { return r.Format+r.Language+r.Secret+r.ClusterName != "" }

var webhookName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,31}$`)

// check quotes nothing, because a URL is a secret, even in the wrong field.
func (r *AlertRequest) check() error {
	if r.Kind != AlertHeartbeat && r.Kind != AlertWebhook {
		return BadRequest("bad_request", "the kind of alert is unknown", "use heartbeat or webhook")
	}
	u, err := url.Parse(r.URL)
	valid := err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Hostname() != "" && len(r.URL) <= MaxAlertURL
	if r.URL != "" && !valid {
		return BadRequest("bad_request", "the URL is invalid or too long", "use one line that begins with https:// or http://")
	}
	switch {
	case r.Kind == AlertHeartbeat && (r.Name != "" || r.hasSettings()):
		return BadRequest("bad_request", "the heartbeat URL has no name and no options", "they apply only to a webhook")
	case r.URL == "" && r.hasSettings():
		return BadRequest("bad_request", "the options of a webhook need its URL", "set them together")
	case r.Name != "" && !webhookName.MatchString(r.Name):
		return BadRequest("bad_request", "the webhook's name is invalid", "use up to 32 lower-case letters, digits, hyphens and underscores")
	case len(r.Secret) > MaxAlertURL:
		return BadRequest("bad_request", "the secret is too long", "")
	case utf8.RuneCountInString(r.ClusterName) > maxClusterName || strings.ContainsFunc(r.ClusterName, unicode.IsControl):
		return BadRequest("bad_request", "the cluster's name is invalid", fmt.Sprintf("use one line of up to %d characters", maxClusterName))
	}
	return checkBy(r.By)
}

func (r *AlertRequest) logAttrs() []any {
	return []any{telemetry.KeyUser, r.By, telemetry.KeyName, AlertLabel(r.Kind, r.Name), "remove", r.URL == ""}
}

// AlertTestRequest makes each member call each URL.
type AlertTestRequest struct{}

func (*AlertTestRequest) check() error    { return nil }
func (*AlertTestRequest) logAttrs() []any { return nil }

// AlertTest lists the calls of a test.
type AlertTest struct {
	Calls []AlertCall `json:"calls"`
}

// AlertCall is one member's call of one URL.
type AlertCall struct {
	Kind   string `json:"kind"`
	Name   string `json:"name,omitempty"`
	Member string `json:"member"`
	// Failure is absent if the receiver has accepted the call.
	Failure string `json:"failure,omitempty"`
}

// AlertProblem names a problem of a member or, without one, of the cluster.
type AlertProblem struct {
	Name   string `json:"name"`
	Member string `json:"member,omitempty"`
}
