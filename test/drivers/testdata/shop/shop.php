<?php
// The shop with PDO, and a connection for each request. See ../../shop_test.go.
function connect(): PDO
{
    $addresses = explode(',', getenv('ADDRESSES'));
    shuffle($addresses);
    foreach ($addresses as $address) {
        [$host, $port] = explode(':', $address);
        try {
            return new PDO("mysql:host=$host;port=$port;dbname=shop", getenv('DB_USER'), getenv('DB_PASSWORD'), [PDO::ATTR_TIMEOUT => 3]);
        } catch (PDOException $error) {
            continue;
        }
    }
    throw $error;
}

function request(int $id): void
{
    echo "stage $id connect\n";
    $db = connect();
    echo "stage $id begin\n";
    $db->beginTransaction();
    foreach (explode(';', getenv('STATEMENTS')) as $statement) {
        $db->prepare($statement)->execute([$id]);
        echo "stage $id transaction\n";
        usleep(getenv('PAUSE') * 1000);
    }
    $db->commit();
}

ini_set('mysqlnd.net_read_timeout', '30');
ini_set('display_errors', 'stderr');
for ($id = 1; ; $id++) {
    try {
        request($id);
        echo "done $id\n";
    } catch (PDOException $error) {
        echo "failed $id 0 {$error->getMessage()}\n";
    }
    usleep(random_int(0, getenv('THINK') * 1000));
}
