# MediaWiki on Apache. A task edits one of 20 pages through the API, and reads the page.
package=mediawiki
errors='Rdbms|Error \d+|Fatal error|[Ll]ost connection|\[exception\]'
site=http://127.0.0.1:8002

configure() { :; }

setup() {
	rm -f /etc/mediawiki/LocalSettings.php
	php /var/lib/mediawiki/maintenance/install.php --confpath /etc/mediawiki --server $site --scriptpath /mediawiki \
		--dbserver "$db_host:$db_port" --dbname mediawiki --dbuser mediawiki --dbpass "$db_password" --pass secret-of-the-site Site Admin
	cat >>/etc/mediawiki/LocalSettings.php <<-'END'
		$wgGroupPermissions['*']['noratelimit'] = true;
		$wgDBerrorLog = '/var/log/mediawiki/errors.log';
		$wgDebugLogGroups['exception'] = $wgDBerrorLog;
	END
}

start() {
	errors=. follow /var/log/mediawiki/errors.log
	apache 8002 /var/www/html
}

task() {
	page=Page$(($1 % 20))
	revision=$(http "$site/mediawiki/api.php" --data-urlencode 'token=+\' \
		-d "action=edit&format=json&title=$page&summary=task+$1&text=task+$1+[[Page$(($1 % 7))]]+[[Category:Group$(($1 % 3))]]" |
		grep -oP '"newrevid":\K\d+')
	echo "$revision $page task $1"
	http "$site/mediawiki/index.php?title=$page" | expect "task $1 "
}

stored() {
	sql -e "SELECT CONCAT_WS(' ', rev_id, page_title, SUBSTRING_INDEX(old_text, ' ', 2))
		FROM revision JOIN page ON page_id = rev_page JOIN slots ON slot_revision_id = rev_id
		JOIN content ON content_id = slot_content_id JOIN text ON old_id = SUBSTRING(content_address, 4)"
}

check() {
	sql -e "SELECT CONCAT('stored twice: ', old_text) FROM text GROUP BY old_text HAVING COUNT(*) > 1;
		SELECT CONCAT(page_title, ' does not show its latest revision') FROM page
		WHERE page_latest <> (SELECT MAX(rev_id) FROM revision WHERE rev_page = page_id)"
}
