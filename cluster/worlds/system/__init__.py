"""The world of systems under test. `world.SystemWorld` builds these parts, and calls them:

* shared state: `node_slots`, `progress`, `timeline`, `trace_recorder`;
* starts: `startup` makes the first, `launcher` orders each, `process_starter` runs one command;
* exits: `exits` records them, `outages` excuses some, and `repairs` follow others;
* faults: `processes`, `power_losses`, `network`, `message_crashes`, `disks`, `data_damage`,
  `limits`;
* the work of an operator: `members`, `backups`;
* observation: `clients`, `leadership`, `replays`, `effect_watch`.
"""
