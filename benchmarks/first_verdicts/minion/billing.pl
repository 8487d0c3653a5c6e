# An application with an idempotent task of Minion, which bills an order.
use Mojolicious::Lite -signatures;

plugin Minion => {Pg => $ENV{DATABASE_URL}};
app->minion->missing_after(4)->backoff(sub ($retries) {1});

app->minion->add_task(bill => sub ($job, $order) {
  $job->minion->backend->pg->db->insert('invoices', {id => $order}, {on_conflict => undef});
});

app->start;
