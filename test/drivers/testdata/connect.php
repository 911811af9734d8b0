<?php
// Writes on a connection from the example's connect, and replaces it after an error. See ../connecting_test.go.
// EXAMPLE
for ($id = 1; ; $id++) {
    try {
        $db ??= connect(getenv('DB_USER'), getenv('DB_PASSWORD'));
        $db->prepare('INSERT INTO entries (client, id) VALUES (?, ?)')->execute([getenv('CLIENT'), $id]);
        echo "done $id\n";
    } catch (PDOException $error) {
        $db = null;
        echo "failed $id 0 {$error->getMessage()}\n";
    }
    usleep(100000);
}
