# WordPress on Apache. A task publishes a post and a comment through the REST API, and reads the post's page.
package=wordpress
errors='database error|Fatal error|mysqli'
site=http://127.0.0.1:8001

configure() {
	cat >/etc/wordpress/config-default.php <<-END
		<?php
		define('DB_HOST', '$db_host:$db_port');
		define('DB_NAME', 'wordpress');
		define('DB_USER', 'wordpress');
		define('DB_PASSWORD', '$db_password');
		define('WP_HTTP_BLOCK_EXTERNAL', true);
	END
	apache 8001 /usr/share/wordpress
}

setup() {
	http "$site/wp-admin/install.php?step=2" -d weblog_title=Site -d user_name=admin -d admin_email=admin@site.invalid \
		-d admin_password=secret -d admin_password2=secret | expect 'Success!'
}

start() {
	http -c /tmp/cookies "$site/wp-login.php" -d log=admin -d pwd=secret
	http -b /tmp/cookies "$site/wp-admin/admin-ajax.php?action=rest-nonce" >/tmp/nonce
}

# Creates an object, and prints its ID.
create() { http -b /tmp/cookies -H "X-WP-Nonce: $(</tmp/nonce)" "$site/?rest_route=/wp/v2/$1" -d "$2" | grep -oP '^{"id":\K\d+'; }

task() {
	post=$(create posts "status=publish&title=task+$1&content=text")
	echo "post $post task $1"
	comment=$(create comments "post=$post&content=comment+on+task+$1")
	echo "comment $comment $post"
	http -L "$site/?p=$post" | expect "comment on task $1"
}

stored() {
	sql -e "SELECT CONCAT_WS(' ', 'post', ID, post_title) FROM wp_posts JOIN wp_term_relationships ON object_id = ID;
		SELECT CONCAT_WS(' ', 'comment', comment_ID, ID) FROM wp_comments JOIN wp_posts ON ID = comment_post_ID WHERE comment_count = 1"
}

check() {
	sql -e "SELECT CONCAT('stored twice: ', post_title) FROM wp_posts WHERE post_type = 'post' GROUP BY post_title HAVING COUNT(*) > 1"
}
