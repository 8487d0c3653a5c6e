"""Orders are events. A projection writes an invoice and its position in one transaction."""

from eventsourcing.application import Application
from eventsourcing.domain import Aggregate
from eventsourcing.projection import EventSourcedProjection, EventSourcedProjectionRunner


class Order(Aggregate):
    def __init__(self, number):
        self.number = number


class Invoice(Aggregate):
    def __init__(self, number):
        self.number = number


class Orders(Application):
    pass


class Invoices(EventSourcedProjection):
    def policy(self, domain_event, processing_event):
        print("billing", domain_event.number)
        processing_event.collect_events(Invoice(domain_event.number))


def project():
    with EventSourcedProjectionRunner(
        application_class=Orders, projection_class=Invoices
    ) as runner:
        runner.run_forever()
