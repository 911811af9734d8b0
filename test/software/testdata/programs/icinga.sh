# Icinga 2 with DB IDO. It checks three services every second. A task changes the state of a passive service.
package=icinga2
errors='critical/|warning/(Ido|Db)|^ERROR'

configure() {
	install -d -o nagios /run/icinga2 /run/icinga2/cmd
	rm /etc/icinga2/conf.d/*
	cat >/etc/icinga2/conf.d/site.conf <<-END
		object IdoMysqlConnection "ido-mysql" {
		  host = "$db_host"
		  port = $db_port
		  database = "icinga"
		  user = "icinga"
		  password = "$db_password"
		}
		object Host "site" { check_command = "dummy" }
		apply Service "active" for (i in range(3)) {
		  check_command = "random"
		  check_interval = 1s
		  retry_interval = 1s
		}
		object Service "passive" {
		  host_name = "site"
		  check_command = "passive"
		  enable_active_checks = false
		  max_check_attempts = 1
		}
	END
	icinga2 feature enable command
}

setup() { sql </usr/share/icinga2-ido-mysql/schema/mysql.sql; }

start() {
	daemon icinga2 daemon
	await grep -qs 'Finished reconnecting' /var/log/icinga2/icinga2.log
}

updated_since() { [ -n "$(sql -e "SELECT 1 FROM icinga_servicestatus WHERE status_update_time >= FROM_UNIXTIME($1)")" ]; }

task() {
	echo "[$EPOCHSECONDS] PROCESS_SERVICE_CHECK_RESULT;site;passive;$(($1 % 2));task $1" >/run/icinga2/cmd/icinga2.cmd
	echo "task $1"
	await updated_since $((EPOCHSECONDS + 1))
}

stored() { sql -e "SELECT output FROM icinga_statehistory WHERE output LIKE 'task %'"; }
