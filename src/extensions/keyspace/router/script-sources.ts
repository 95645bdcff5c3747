import type { Owner } from '../../../model/security/owner.ts'
import { FairCache } from '../fair-cache.ts'
import type { Args, Pipeline } from '../state/keyspace-command.ts'

const BYTES_MAX = 512 * 1024
const ENTRY_OVERHEAD_BYTES = 512
const EVAL = /^eval(?:_ro)?$/i
const SCRIPT = /^script$/i

/**
 * The scripts that this broker's clients have sent. The leader's script cache is not replicated, but a
 * connection survives a failover, and its client expects EVALSHA to keep working.
 */
export class ScriptSources {
  readonly #loads = new FairCache<Pipeline>(BYTES_MAX)
  /** The last command name that `isAffectedBy` ruled out. Most commands have the name of the previous one. */
  #unrelatedName = ''

  get isEmpty(): boolean {
    return this.#loads.isEmpty
  }

  /** Returns a SCRIPT LOAD for each script, as the user that sent it. */
  loads(): Pipeline[] {
    return [...this.#loads.values()]
  }

  /** Returns whether a command may add or flush scripts. */
  isAffectedBy(args: Args): boolean {
    const name = args[0]!
    if (name === this.#unrelatedName) return false
    if (EVAL.test(name) || SCRIPT.test(name)) return true
    this.#unrelatedName = name
    return false
  }

  /** Records the effect of a command. `reply` is that of the command or of its transaction. */
  record(caller: Owner, args: Args, reply: string): void {
    if (EVAL.test(args[0]!)) this.#add(caller, args[1])
    else if (SCRIPT.test(args[0]!)) {
      const subcommand = args[1]?.toUpperCase()
      if (subcommand === 'LOAD') this.#add(caller, args[2])
      else if (subcommand === 'FLUSH' && reply.startsWith('+')) this.#loads.deleteUser(caller.name)
    }
  }

  #add(caller: Owner, source: string | undefined): void {
    if (source === undefined || source.length > BYTES_MAX / 4 || this.#loads.get(caller.name, source)) return
    // SCRIPT LOAD needs no permission, so an API key's scope is not retained.
    const load = {
      caller: { ...caller, scope: [] },
      database: 0,
      isResp3: false,
      requests: [['SCRIPT', 'LOAD', source]],
    }
    this.#loads.set(caller.name, source, load, source.length + ENTRY_OVERHEAD_BYTES)
  }
}
