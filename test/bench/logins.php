<?php
// Usage: logins.php CLIENT ROUNDS TARGET...
// A target is HOST,PORT,USER,PASSWORD. Each round makes one connection to each target, in a random order.
// For each connection, the script prints the target's number, and the nanoseconds of its three steps.

const DATABASE = 'sbtest';

// Each client connects, prepares its session, and runs one query.
$clients = [
    'mysqli' => [
        fn($t) => new mysqli($t[0], $t[2], $t[3], null, (int)$t[1]),
        fn($c) => $c->query('SET NAMES utf8mb4'),
        fn($c) => $c->query('SELECT 1')->fetch_row(),
    ],
    'query' => [
        fn($t) => new mysqli($t[0], $t[2], $t[3], DATABASE, (int)$t[1]),
        fn($c) => null,
        fn($c) => $c->query('SELECT c FROM sbtest1 WHERE id = 1')->fetch_row(),
    ],
    'pdo' => [
        fn($t) => new PDO("mysql:host=$t[0];port=$t[1];dbname=" . DATABASE, $t[2], $t[3], [PDO::ATTR_EMULATE_PREPARES => false]),
        fn($c) => $c->prepare("SET NAMES 'utf8mb4' COLLATE 'utf8mb4_unicode_ci', SESSION sql_mode = 'STRICT_TRANS_TABLES'")->execute(),
        function ($c) {
            $statement = $c->prepare('SELECT c FROM sbtest1 WHERE id = ?');
            $statement->execute([1]);
            return $statement->fetchAll();
        },
    ],
];

[$connect, $prepare, $query] = $clients[$argv[1]];
$targets = array_map(fn($t) => explode(',', $t), array_slice($argv, 3));
$order = array_keys($targets);
mt_srand(1);
ob_start();
for ($round = 0; $round < (int)$argv[2]; $round++) {
    shuffle($order);
    foreach ($order as $i) {
        $began = hrtime(true);
        $connection = $connect($targets[$i]);
        $connected = hrtime(true);
        $prepare($connection);
        $prepared = hrtime(true);
        $query($connection);
        $ended = hrtime(true);
        $connection = null;
        printf("%d %d %d %d\n", $i, $connected - $began, $prepared - $connected, $ended - $prepared);
        usleep(500); // otherwise the end of this session would count for the next target
    }
}
