// A shop that fails with the bug in the variable BUG; see ../crash_pairs.py.
const fs = require("fs");

class Store {
  lastOrder() { return [].pop().id; }
  lastItem() { return [].pop().id; }
}

async function readIndex() { return JSON.parse(await ""); }
async function readOrders() { return JSON.parse(await ""); }

function openStore(isLocked) {
  try {
    return isLocked ? fs.mkdirSync(".") : Buffer.alloc(-process.pid);
  } catch (cause) {
    throw new Error("cannot open the store", { cause });
  }
}

setImmediate({
  "undefined-a": () => new Store().lastOrder(),
  "undefined-b": () => new Store().lastItem(),
  "promise-a": () => readIndex(),
  "promise-b": () => readOrders(),
  "wrapped-a": () => openStore(true),
  "wrapped-b": () => openStore(false),
}[process.env.BUG]);
