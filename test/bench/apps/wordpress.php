<?php
// With the argument "setup", installs a site with 500 posts. With a number of seconds, renders its pages for that
// time, each in a process and on a connection of its own, and prints their number.
error_reporting(E_ERROR);
define('DB_NAME', getenv('DB_NAME'));
define('DB_USER', getenv('DB_USER'));
define('DB_PASSWORD', getenv('DB_PASSWORD'));
define('DB_HOST', getenv('DB_HOST') . ':' . getenv('DB_PORT'));
define('DB_CHARSET', 'utf8mb4');
define('DB_COLLATE', '');
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
define('WP_DEFAULT_THEME', 'twentytwentyone');
define('WP_HOME', 'http://localhost');
define('WP_SITEURL', WP_HOME);
define('ABSPATH', getenv('PACKAGES') . '/usr/share/wordpress/');
$_SERVER = ['HTTP_HOST' => 'localhost', 'SERVER_NAME' => 'localhost', 'REQUEST_URI' => '/', 'SERVER_PROTOCOL' => 'HTTP/1.1',
	'REQUEST_METHOD' => 'GET', 'PHP_SELF' => '/index.php'];
$table_prefix = 'wp_';

function wp_mail() { return true; }

if ($argv[1] == 'setup') {
	define('WP_INSTALLING', true);
	require ABSPATH . 'wp-settings.php';
	require ABSPATH . 'wp-admin/includes/upgrade.php';
	wp_install('Bench', 'admin', 'admin@example.com', true, '', 'pass-word');
	$wpdb->query('BEGIN');
	for ($i = 0; $i < 500; $i++) {
		$post = wp_insert_post(['post_title' => "Title $i", 'post_content' => str_repeat('Some text. ', 50), 'post_status' => 'publish',
			'post_author' => 1, 'tags_input' => ['tag' . $i % 20]]);
		wp_insert_comment(['comment_post_ID' => $post, 'comment_content' => 'A comment.', 'comment_author' => 'Ann', 'comment_approved' => 1]);
	}
	$wpdb->query('COMMIT');
	exit;
}

$pages = 0;
for ($end = microtime(true) + $argv[1]; microtime(true) < $end; $pages++) {
	if (pcntl_fork() == 0) {
		$post = ['p' => 10 + $pages * 37 % 400];
		$_GET = [[], $post, ['tag' => 'tag' . $pages % 20], $post, ['paged' => 2], $post, [], $post, ['s' => "Title 1"], $post][$pages % 10];
		define('WP_USE_THEMES', true);
		ob_start();
		require ABSPATH . 'wp-settings.php';
		remove_action('template_redirect', 'redirect_canonical');
		wp();
		require ABSPATH . WPINC . '/template-loader.php';
		$page = ob_get_clean();
		if (!str_contains($page, 'Some text.') || !empty($EZSQL_ERROR)) {
			fwrite(STDERR, 'wrong page for ' . json_encode([$_GET, $EZSQL_ERROR ?? null]) . ': ' . substr($page, -500));
			exit(1);
		}
		exit;
	}
	pcntl_wait($status);
	if ($status != 0) {
		exit(1);
	}
}
echo $pages;
