# A WAL archive on the network, like an object store: restricted pods cannot share a directory of their nodes.
# A client sends a line of name and size, and the file. It gets a line back once the file is stored.
use strict;
use warnings;
use IO::Socket::INET;

sub store {
    my ($client) = @_;
    my ($name, $size) = split ' ', <$client>;
    open my $delay, '<', 'archive-delay' or die $!;
    sleep(<$delay> // 0);

    # Most of a segment that was switched early is zeros, which become holes.
    my $part = "upload-$$";
    open my $file, '>', $part or die $!;
    my $left = $size;
    while ($left > 0) {
        my $length = read($client, my $block, $left < 65536 ? $left : 65536) or die "$name is incomplete";
        if ($block eq "\0" x $length) { seek $file, $length, 1 } else { print $file $block }
        $left -= $length;
    }
    close $file or die $!;
    truncate $part, $size or die $!;

    # https://www.postgresql.org/docs/current/continuous-archiving.html#BACKUP-ARCHIVING-WAL
    die "$name exists with other contents" if -e "archive/$name" && system('cmp', '-s', $part, "archive/$name");
    rename $part, "archive/$name" or die $!;
    print $client "stored\n";
}

$SIG{CHLD} = 'IGNORE';
my $server = IO::Socket::INET->new(LocalPort => 9000, Listen => 8, ReuseAddr => 1) or die $!;
while (my $client = $server->accept) {
    next if fork;
    $SIG{CHLD} = 'DEFAULT';
    store($client);
    exit;
}
