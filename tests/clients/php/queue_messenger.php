<?php
// Symfony Messenger's Redis transport, which uses a consumer group, against kvs-server:
// queue_messenger.php HOST PORT [PASSWORD]. Exits with an error if a check fails.
declare(strict_types=1);

use Symfony\Component\Messenger\Bridge\Redis\Transport\Connection;

require_once "Symfony/Component/Messenger/Bridge/Redis/autoload.php";

function worker(string $name): Connection
{
    global $argv;
    $password = empty($argv[3]) ? "" : "$argv[3]@";
    $options = ["delete_after_ack" => true, "redeliver_timeout" => 1, "claim_interval" => 0];
    return Connection::fromDsn("redis://$password$argv[1]:$argv[2]/mails/workers/$name", $options);
}

// Waits for the next message, and checks its body. Returns its id.
function receive(Connection $worker, string $body): string
{
    for ($tries = 0; ($message = $worker->get()) === null && $tries < 400; $tries++) {
        usleep(50_000);
    }
    $found = $message === null ? null : json_decode($message["data"]["message"], true)["body"];
    if ($found !== $body) {
        fwrite(STDERR, "received " . json_encode($found) . " instead of $body\n");
        exit(1);
    }
    return $message["id"];
}

$sender = worker("sender");
$sender->add("first", []);
$sender->add("second", []);
$ann = worker("ann");
$ann->ack(receive($ann, "first"));

// A worker dies with a message. After the timeout, another worker claims it.
receive(worker("bob"), "second");
$ann->ack(receive($ann, "second"));

$sender->add("later", [], 200);
$ann->reject(receive($ann, "later"));
if ($ann->get() !== null) {
    fwrite(STDERR, "a message was delivered twice\n");
    exit(1);
}
$sender->cleanup();
echo "Symfony Messenger: all well\n";
