# The Zabbix server, which monitors itself, and its frontend. A task sends a value that raises or resolves a
# problem, and reads it through the API.
package=zabbix-server-mysql
errors='\[Z300\d\]|database is down|^ERROR|Fatal error|mysqli|unexpected response'
database_options='CHARACTER SET utf8mb4 COLLATE utf8mb4_bin'

configure() {
	install -d -o zabbix /run/zabbix
	cat >/etc/zabbix/zabbix_server.conf.d/site.conf <<-END
		DBHost=$db_host
		DBPort=$db_port
		DBPassword=$db_password
		AllowUnsupportedDBVersions=1
	END
	cat >/etc/zabbix/zabbix.conf.php <<-END
		<?php
		\$DB = ['TYPE' => 'MYSQL', 'SERVER' => '$db_host', 'PORT' => '$db_port',
		  'DATABASE' => 'zabbix', 'USER' => 'zabbix', 'PASSWORD' => '$db_password', 'DOUBLE_IEEE754' => true];
	END
	apache 8004 /usr/share/zabbix
}

# Calls the method $1 with the parameters $2, and prints the response.
api() {
	http http://127.0.0.1:8004/api_jsonrpc.php -o /tmp/response \
		--json '{"jsonrpc": "2.0", "id": 1, "method": "'"$1"'", "params": '"$2"', "auth": '"$(</tmp/token)"'}' &&
		expect '"result"' </tmp/response && cat /tmp/response
}

create() { api "$1.create" "$2" | grep -oP 'ids":\["\K\d+'; }

setup() {
	zcat /usr/share/zabbix-server-mysql/{schema,images,data}.sql.gz | sql
	echo null >/tmp/token
	token=$(api user.login '{"username": "Admin", "password": "zabbix"}' | grep -oP '"result":\K"\w+"')
	echo "$token" >/tmp/token
	host=$(create host '{"host": "site", "groups": [{"groupid": 2}]}')
	create item '{"hostid": '"$host"', "name": "task", "key_": "task", "type": 2, "value_type": 3}' >/tmp/item
	create trigger '{"description": "odd", "expression": "mod(last(/site/task),2)=1"}' >/tmp/trigger
}

start() {
	follow /var/log/zabbix-server/zabbix_server.log
	daemon zabbix_agentd --foreground
	daemon zabbix_server --foreground
	await grep -q 'started \[trapper' /var/log/zabbix-server/zabbix_server.log
}

has_value() { [[ $(api history.get '{"itemids": '"$(</tmp/item)"', "filter": {"value": '"$1"'}}') == *clock* ]]; }

task() {
	zabbix_sender -z 127.0.0.1 -s site -k task -o "$1" | expect 'processed: 1;'
	echo "$1"
	await has_value "$1"
}

# Each value changes the trigger's state, so it has an event with the same time.
stored() {
	sql -e "SELECT h.value FROM history_uint h JOIN events USING (clock, ns)
		WHERE itemid = $(</tmp/item) AND source = 0 AND objectid = $(</tmp/trigger)"
}
