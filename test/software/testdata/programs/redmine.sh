# Redmine on Thin. A task creates an issue and adds a note, through the REST API.
package=redmine
errors='Mysql2::|ActiveRecord::\w*(Error|Invalid)|Completed 5|rake aborted'
database_options='CHARACTER SET utf8mb4'
export RAILS_ENV=production REDMINE_LANG=en SCHEMA=/dev/null
cd /usr/share/redmine

configure() {
	cat >/etc/redmine/default/database.yml <<-END
		production:
		  adapter: mysql2
		  host: $db_host
		  port: $db_port
		  database: redmine
		  username: redmine
		  password: $db_password
		  encoding: utf8mb4
	END
}

setup() {
	bundle exec rake db:migrate
	bundle exec rake redmine:load_default_data
	bundle exec ruby -r ./config/environment -e '
		Setting.rest_api_enabled = "1"
		Setting.notified_events = []
		User.find_by_login("admin").update!(must_change_passwd: false)
		Project.create!(name: "Site", identifier: "site")'
}

start() {
	follow /var/log/redmine/default/production.log
	daemon bundle exec thin start -e production -a 127.0.0.1 -p 8003
	await listening 8003
}

api() { http -u admin:admin -X "$1" "http://127.0.0.1:8003/$2.json" --json "$3"; }

task() {
	id=$(api POST projects/site/issues '{"issue": {"subject": "task '"$1"'"}}' | grep -oP '^{"issue":{"id":\K\d+')
	echo "issue $id task $1"
	api PUT "issues/$id" '{"issue": {"done_ratio": 50, "notes": "task '"$1"'"}}'
	echo "note $id task $1"
}

stored() {
	sql -e "SELECT CONCAT_WS(' ', 'issue', id, subject) FROM issues WHERE root_id = id;
		SELECT CONCAT_WS(' ', 'note', i.id, notes) FROM journals JOIN issues i ON i.id = journalized_id WHERE done_ratio = 50"
}

check() { sql -e "SELECT CONCAT('stored twice: ', subject) FROM issues GROUP BY subject HAVING COUNT(*) > 1"; }
