# Submits jobs with Minion's client, and lists their effects.
use Mojo::Base -strict, -signatures;
use Minion;
use Mojo::JSON qw(decode_json encode_json);

my $minion;
my %methods = (
  submit  => sub ($job) { $minion->enqueue(bill => [$job], {attempts => 100}); undef },
  effects => sub () { $minion->backend->pg->db->select('invoices')->arrays->flatten->to_array },
);

sub answer ($request) {
  eval { $minion //= Minion->new(Pg => $ARGV[0]) } or return {fail => "$@"};    # nothing was sent
  my $method = $methods{$request->{method}};
  return eval { +{ok => scalar $method->(@{$request->{arguments}})} } // {unknown => "$@"};
}

STDOUT->autoflush;
say encode_json({methods => [sort keys %methods]});
while (my $line = <STDIN>) { say encode_json(answer(decode_json($line))) }
