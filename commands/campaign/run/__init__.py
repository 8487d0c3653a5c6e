"""One run: plan, world, verdict, replay."""
