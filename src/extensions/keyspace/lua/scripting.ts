import type { Environment } from '../../../base/environment.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { CommandError } from '../commands/command.ts'
import { FairCache } from '../fair-cache.ts'
import type { WorkMeter } from '../limit-error.ts'
import type { LuaVm } from './lua-vm.ts'
import { parseShebang, type Script, sha1Hex } from './script.ts'

const SOURCE_BYTES_MAX = 64 * 1024
const CACHE_BYTES_MAX = 4 * 1024 * 1024
const ENTRY_OVERHEAD_BYTES = 1024

/**
 * A broker's Lua VM and script cache. The cache is not replicated. Each user has separate scripts, so no user
 * can detect, run or flush those of another.
 */
export class Scripting {
  /** Why the last `load` failed. */
  loadError: string | undefined
  readonly #environment: Environment
  readonly #scripts = new FairCache<Script>(CACHE_BYTES_MAX)
  #loading: Promise<void> | undefined
  #vm: LuaVm | undefined

  constructor(environment: Environment) {
    this.#environment = environment
  }

  get isLoaded(): boolean {
    return this.#vm !== undefined
  }

  /** Throws `CommandError` until `load` has succeeded. */
  get vm(): LuaVm {
    if (this.#vm === undefined)
      throw new CommandError(`ERR failed to load the Lua VM (${this.loadError}): try again`)
    return this.#vm
  }

  /** Loads the VM once. After a failure, such as EMFILE, the next call tries again. */
  load(): Promise<void> {
    this.#loading ??= import('./lua-vm.ts')
      .then(async ({ LuaVm }) => {
        this.#vm = await LuaVm.load(this.#environment)
      })
      .catch((error) => {
        this.#loading = undefined
        this.loadError = String(error)
        throw error
      })
    return this.#loading
  }

  find(user: string, sha: string): Script | undefined {
    return this.#scripts.get(user, sha) ?? this.#scripts.get(user, sha.toLowerCase())
  }

  /** Compiles and caches a script unless it is cached. Throws `CommandError` or `LimitError`. */
  add(user: string, source: ByteString, meter: WorkMeter): Script {
    if (source.length > SOURCE_BYTES_MAX)
      throw new CommandError(
        `ERR the script has ${source.length} bytes, and the limit is ${SOURCE_BYTES_MAX}: pass data as arguments`,
      )
    const sha = sha1Hex(source)
    const cached = this.#scripts.get(user, sha)
    if (cached !== undefined) return cached
    // The copy does not retain the request that `source` may be a slice of.
    const script = { sha, source: structuredClone(source), declaredAccess: parseShebang(source) }
    this.vm.compile(script, meter)
    this.#scripts.set(user, sha, script, source.length + ENTRY_OVERHEAD_BYTES)
    return script
  }

  flush(user: string): void {
    this.#scripts.deleteUser(user)
  }
}
