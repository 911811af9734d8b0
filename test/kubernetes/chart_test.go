// Package kubernetes tests the Helm chart; see README.md.
package kubernetes

import (
	"bytes"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

const chart = "../../packaging/helm/phxsql"

var withHelm = flag.Bool("helm", false, "run the tests that need helm on PATH")

// try runs a program and returns its standard output.
func try(stdin string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}

func run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := try("", args...)
	check(t, err)
	return out
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestChart(t *testing.T) {
	if !*withHelm {
		testenv.RunBy(t, "test-chart")
	}
	render := func(release, values string) (string, error) {
		return try("", "helm", "template", release, chart, "--namespace", "shop", "--set", values)
	}
	for values, want := range map[string]string{
		"replicas=3":                          "db-phxsql-0.shop.svc,db-phxsql-1.shop.svc,db-phxsql-2.shop.svc\n",
		"mysqld.max_heap_table_size=16777216": `PHXSQL_ENGINE_OPTIONS_MAX_HEAP_TABLE_SIZE, value: "16777216"`,
		"mysqld.slow_query_log=true":          `PHXSQL_ENGINE_OPTIONS_SLOW_QUERY_LOG, value: "ON"`,
		"config.audit.enabled=false":          `PHXSQL_AUDIT_ENABLED, value: "false"`,
		"config.proxy.reads=fresh":            `PHXSQL_PROXY_ACCOUNT_HOSTS, value: "enforce"`,
		"image.repository=r":                  "image: r:" + strings.TrimSpace(run(t, "cat", "../../cmd/phxsql/VERSION")) + "\n",
		"image.tag=latest":                    "image: phxsql:latest\n",
		"auth.existingSecret=mine":            `secretName: "mine"`,
		"resources.limits.memory=1Gi":         `{"limits":{"memory":"1Gi"},"requests":{"cpu":"500m","memory":"1Gi"}}`,
		"resources.requests.memory=1Gi":       `{"limits":{"memory":"2Gi"},"requests":{"cpu":"500m","memory":"1Gi"}}`,
		"spread.nodes=DoNotSchedule":          "minDomains: 3",
		"resources=null":                      "resources: null",
		"service.split=true":                  `PHXSQL_LISTEN_SPLIT, value: ":3305"`,
		"service.type=NodePort":               "targetPort: split",
		"podLabels.team=a":                    `"app.kubernetes.io/name":"phxsql","team":"a"`,
		"metrics.podMonitor=true":             "kind: PodMonitor",
		"metrics.alerts=true":                 `absent(phxsql_node_master{job="shop/db-phxsql",namespace="shop"})`,
		"fork.from=X,fork.ordinal=1":          `["fork","--cluster","X","--donor","db-phxsql-1.shop.svc"]`,
		"move.fromNamespace=old":              `["member","move","--former-host","db-phxsql-$(POD_INDEX).old.svc"]`,
		"bootstrap.create=auto":               `PHXSQL_BOOTSTRAP_CREATE_UNTIL: "1970`, // the chart is only rendered
		"bootstrap.create=true":               `PHXSQL_BOOTSTRAP_CREATE_UNTIL: "9999`,
		"bootstrap.create=false":              `PHXSQL_BOOTSTRAP_CREATE_UNTIL: "1970`,

		"bootstrap.create=2026-12-18T11:00:00Z":           `PHXSQL_BOOTSTRAP_CREATE_UNTIL: "2026-12-18T11:00:00Z"`,
		"zoneLabel=topology.kubernetes.io/zone":           "metadata.labels['topology.kubernetes.io/zone']",
		"backup.podIdentity=true":                         "credential_source = EcsContainer",
		"service.overrides=null":                          "type: ClusterIP",
		"backup.staging.size=50Gi":                        "PHXSQL_BACKUP_STAGING_DIR",
		"backup.staging=null,backup.webIdentity=null":     "kind: StatefulSet",
		"backup.webIdentity.stsEndpoint=https://sts.test": "serviceAccountToken: {path: token",

		"bootstrap.sql.configMap=c,bootstrap.sql.key=a.sql": `PHXSQL_BOOTSTRAP_SQL_FILE, value: "/etc/phxsql-sql/a.sql"`,
		"bootstrap.sql=null,extraEnv=null":                  "kind: StatefulSet",

		"extraInitContainers[0].name=a,extraInitContainers[0].image=b,fork.from=X": `- {"image":"b","name":"a"}`,
		"image.pullSecrets={a},podLabels.b=c,nodeSelector.d=e,storage.className=f": `storageClassName: "f"`,
		"encryption.enabled=true,fork.from=X":                                      "- metadata: {name: keys}",
		"encryption.enabled=true,recover.enabled=true":                             "claimName: keys-db-phxsql-0",
	} {
		run(t, "helm", "lint", "--strict", chart, "--set", values)
		if out, err := render("db", values); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: want %q: %v", values, want, err)
		}
	}
	for _, values := range []string{
		"config.encryption.key_dir=/k", "replicas=2", "replica=3", "backup.target=s3://b/f", "config.node.id=1", "image.tag=0.1+2",
		"fork.from=X,move.fromName=a", "fork.from=X,fork.ordinal=3", "bootstrap.create=once", "backup.webIdentity.roleArn=r",
		"bootstrap.sql.secret=s,bootstrap.sql.configMap=c", "extraVolumeMounts[0].name=a",
		"service.overrides.admin.type=NodePort", "backup.podIdentity=true,backup.credentialsSecret=s",
		"resources.limits.memory=512Mi", "resources.limits.memory=0.5Gi", "resources.limits.memory=2048", "resources.limits.memory=2000m",
	} {
		if _, err := render("db", values); err == nil {
			t.Errorf("%s is accepted", values)
		}
	}
	if _, err := render("db", "auth.user=root"); err == nil || !strings.Contains(err.Error(), "reserved account") {
		t.Errorf("the user root: %v", err)
	}
	if out, err := render("db", "spread.nodes=ScheduleAnyway,spread.zones=DoNotSchedule"); err != nil || strings.Contains(out, "minDomains") {
		t.Errorf("Kubernetes refuses minDomains with ScheduleAnyway: %v", err)
	}
	for _, values := range []string{"service.split=false", "service.split=null"} {
		if out, err := render("db", values); err != nil || strings.Contains(out, "3305") || strings.Contains(out, "db-phxsql-split") {
			t.Errorf("%s: the splitting port is offered: %v", values, err)
		}
	}
	out, err := render("db", "service.annotations.a=all,service.overrides.write.annotations.a=own,service.overrides.write.type=LoadBalancer")
	own := "annotations: {\"a\":\"own\"}\nspec:\n  type: LoadBalancer"
	if err != nil || !strings.Contains(out, own) || strings.Count(out, "annotations: {\"a\":\"all\"}\nspec:\n  type: ClusterIP") != 2 {
		t.Errorf("the values of one Service: %v\n%s", err, out)
	}
	// Helm accepts these release names, but they are not valid Service names.
	for _, release := range []string{"123", "shop.db", strings.Repeat("a", 53)} {
		if _, err := render(release, "replicas=3"); err == nil || !strings.Contains(err.Error(), "set fullnameOverride") {
			t.Errorf("release %s: %v", release, err)
		}
		if out, err := render(release, "fullnameOverride=db"); err != nil || !strings.Contains(out, fmt.Sprintf("instance: %q", release)) {
			t.Errorf("release %s with another name: %v", release, err)
		}
	}
}
