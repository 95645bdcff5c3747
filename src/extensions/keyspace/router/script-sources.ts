import type { Owner } from '../../../security/model/owner.ts'
import { findCommand } from '../commands/command-table.ts'
import { FairCache } from '../fair-cache.ts'
import type { Args, BatchResult, Pipeline } from '../state/keyspace-command.ts'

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

  get isEmpty(): boolean {
    return this.#loads.isEmpty
  }

  /** Returns a SCRIPT LOAD for each script, as the user that sent it. */
  loads(): Pipeline[] {
    return [...this.#loads.values()]
  }

  /** Records the scripts of the requests that a batch ran. */
  record(pipelines: readonly Pipeline[], { replies }: BatchResult): void {
    for (const [position, encoded] of replies.entries()) {
      const { caller, requests } = pipelines[position]!
      for (let index = 0; index < encoded.length; index++) {
        const request = requests[index]!
        if (Array.isArray(request)) this.#recordCommand(caller, request, encoded[index]!)
        else if (request.kind === 'exec')
          for (const args of request.commands) this.#recordCommand(caller, args, '')
      }
    }
  }

  #recordCommand(caller: Owner, args: Args, reply: string): void {
    if (findCommand(args[0]!) !== undefined) return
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
    const load = { caller: { ...caller, scope: [] }, isResp3: false, requests: [['SCRIPT', 'LOAD', source]] }
    this.#loads.set(caller.name, source, load, source.length + ENTRY_OVERHEAD_BYTES)
  }
}
