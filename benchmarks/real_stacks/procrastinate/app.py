"""Bills orders with procrastinate: an idempotent task, retries, and a sweep for stalled jobs."""

import asyncio
import logging
import os

import procrastinate

DSN = os.environ["DSN"]
app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=DSN))


@app.task(name="bill", retry=procrastinate.RetryStrategy(wait=1))
async def bill(order):
    await app.connector.execute_query_async(
        "INSERT INTO invoices VALUES (%(n)s) ON CONFLICT DO NOTHING", n=order
    )


@app.periodic(cron="* * * * * */2")
@app.task(name="sweep", queueing_lock="sweep")
async def sweep(timestamp):  # noqa: ARG001 - procrastinate passes it by name
    for job in await app.job_manager.get_stalled_jobs(seconds_since_heartbeat=3):
        await app.job_manager.retry_job(job)


async def main():
    async with app.open_async():
        if not await app.check_connection_async():  # true once the schema exists
            await app.connector.execute_query_async(
                "CREATE TABLE IF NOT EXISTS invoices (number int PRIMARY KEY)"
            )
            await app.schema_manager.apply_schema_async()
        await app.run_worker_async(
            concurrency=2,
            update_heartbeat_interval=1,
            stalled_worker_timeout=3,
            fetch_job_polling_interval=1,
        )


logging.basicConfig(level=logging.INFO)
asyncio.run(main())
