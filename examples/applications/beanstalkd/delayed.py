"""Jobs for tomorrow stay, while others come and go.

This load was chosen after reading the source of beanstalkd: its compaction moves old jobs.
"""

from reprise import Promise, operation, read


class DelayedJobs:
    """The model: how many jobs wait for tomorrow."""

    count = 0

    def schedule(self) -> None:
        self.count += 1

    def churn(self) -> None:
        """A job that comes and goes changes nothing."""

    def scheduled(self) -> int:
        return self.count


class Delayed(Promise):
    """The operations, which are methods of the client and of the model."""

    model = DelayedJobs
    schedule = operation()
    churn = operation(weight=6)
    scheduled = read()
