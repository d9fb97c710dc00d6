// Saves an edit only if no other client has changed what was edited.

import { call, change, pipeline, value } from '../api.js';
import { toFailure } from '../failure.js';

export const conflict = (noun) => `The ${noun} has changed, so nothing was saved. Refresh it first.`;

// ARGV holds the number of conditions, each condition's command and reply, and then the writes. Each
// command is preceded by its length. The script returns the number of the condition that fails, or 0.
const script = `local at = 2
local function run()
  local first = at + 1
  at = first + ARGV[at]
  return redis.call(unpack(ARGV, first, at - 1))
end
for i = 1, tonumber(ARGV[1]) do
  local reply = run()
  if (reply and '=' .. reply or '') ~= ARGV[at] then return i end
  at = at + 1
end
while ARGV[at] do run() end
return 0`;

/**
 * changeIf runs writes to key. Each condition is [command, reply, message]: if the command's reply
 * differs, changeIf writes nothing and throws the message.
 */
export async function changeIf({ db, key }, conditions, writes) {
  // A script would keep its first write if the ACL denied its second, so let MULTI check them all.
  if (writes.length > 1) await rehearse(writes, db);
  const encode = (args) => [args.length, ...args];
  const expected = conditions.flatMap(([args, reply]) => [...encode(args), reply === null ? '' : `=${reply}`]);
  try {
    const failed = await change([['EVAL', script, 1, key, conditions.length, ...expected, ...writes.flatMap(encode)]], { db, confirmed: true });
    if (failed) throw new Error(conditions[failed - 1][2]);
  } catch (error) {
    const failure = toFailure(error);
    if (failure.kind !== 'denied' && !failure.message.startsWith('ERR unknown command')) throw error;
    for (const [args, reply, message] of conditions) { // without EVAL, the check is a separate request
      if (await call(args, { db }) !== reply) throw new Error(message);
    }
    await change(writes, { db, confirmed: true });
  }
}

/** rehearse throws unless the user may run writes, and confirms those that remove data. It runs none. */
async function rehearse(writes, db) {
  value((await pipeline([['MULTI'], ['DISCARD']], { db }))[0]); // without MULTI, the writes would run
  (await pipeline([['MULTI'], ...writes], { db })).forEach(value); // the transaction ends with the request
}
