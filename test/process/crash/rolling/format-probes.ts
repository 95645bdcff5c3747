import { join } from 'node:path'
import { runUnchecked } from '../../../support/runtime/child-process.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import type { SendRequest } from '../http-request.ts'
import { ADDED_VALUE, NEXT_LEVEL } from './simulated-next-release.ts'

const QUEUE = 'queues/formats'
const LOCK_TTL_MS = 3_600_000
/** A service can be unavailable for a few seconds after a restart. */
const REQUEST_ATTEMPTS_MAX = 150
const RETRY_MS = 200
const COMMAND_MS_MAX = 180_000

interface ProbeOptions {
  readonly directory: string
  readonly send: SendRequest
  /** The Kafka addresses of the brokers, and the HTTP URL of one. */
  readonly bootstrap: string
  readonly url: string
  /** The entry points of the two releases. */
  readonly old: string
  readonly next: string
}

interface Stored {
  readonly added_field?: number
}

/**
 * Creates jobs, locks and backups throughout a rolling upgrade, and checks the field that the simulated next release
 * adds to each. Every method throws if a check fails.
 */
export class FormatProbes {
  readonly #options: ProbeOptions
  readonly #repository: string
  readonly #items: {
    readonly job: string
    readonly lock: string
    readonly addedField: number | undefined
  }[] = []
  /** When the last backup before the finalisation ended, as an argument for `--until`. */
  #lastOldBackupTime = ''
  #restoreCount = 0
  #apiKey: string | undefined
  /** Set it once every broker knows that the new level is finalised. */
  isFinalised = false

  constructor(options: ProbeOptions) {
    this.#options = options
    this.#repository = join(options.directory, 'backups')
  }

  /** Enqueues a job and acquires a lock. */
  async write(): Promise<void> {
    await this.#request('PUT', QUEUE, {})
    const { id } = await this.#request<{ id: string }>('POST', `${QUEUE}/jobs`, {
      payload: this.#items.length,
    })
    const lock = `locks/formats-${this.#items.length}`
    // The request ID makes a retry return the same grant.
    await this.#request('PUT', lock, { ttl_ms: LOCK_TTL_MS, request_id: 'probe' })
    this.#items.push({
      job: `${QUEUE}/jobs/${id}`,
      lock,
      addedField: this.isFinalised ? ADDED_VALUE : undefined,
    })
  }

  /** Checks that all jobs and locks exist, and that exactly those of the new level have the new field. */
  async check(): Promise<void> {
    for (const { job, lock, addedField } of this.#items) {
      const { holders } = await this.#request<{ holders: Stored[] }>('GET', lock)
      const found = { [job]: await this.#request<Stored>('GET', job), [lock]: holders[0] }
      for (const [path, stored] of Object.entries(found))
        if (stored === undefined || stored.added_field !== addedField)
          throw new Error(`${path} should have the added field ${addedField}: ${JSON.stringify(stored)}`)
    }
  }

  /** Adds a backup with `release`. Until the level is finalised, both releases must be able to read all backups. */
  async backUp(release: string): Promise<void> {
    const { old, next } = this.#options
    await this.#backup(release, ['create', this.#repository])
    if (!this.isFinalised) this.#lastOldBackupTime = new Date().toISOString()
    for (const reader of this.isFinalised ? [next] : [old, next])
      await this.#backup(reader, ['verify', this.#repository])
  }

  /** Checks what each release can do with the repository and the cluster after the finalisation. */
  async checkFinalisedBackups(): Promise<void> {
    const { old, next, directory } = this.#options
    const restore = () => [
      'restore',
      this.#repository,
      '--data',
      join(directory, `restored-${++this.#restoreCount}`),
    ]
    await this.#backup(next, restore())
    for (const release of [old, next])
      await this.#backup(release, [...restore(), '--until', this.#lastOldBackupTime])
    const rejection = `is at feature level ${NEXT_LEVEL}, but this release supports only`
    await this.#backup(old, restore(), rejection)
    await this.#backup(old, ['prune', this.#repository, '--keep-last', '1'], rejection)
    await this.#backup(old, ['create', this.#repository], rejection)
    await this.#backup(old, ['create', join(directory, 'other-backups')], rejection)
    await this.#backup(next, ['verify', this.#repository])
  }

  /**
   * Adds replicas to a partition, which finishes only if the controller accepts the leaders' reports. The load
   * does not need these reports, because every broker has a replica of its partitions.
   */
  async movePartition(release: string): Promise<void> {
    await this.#run(release, ['topic', 'create', 'moved', '--partitions', '1', '--replication-factor', '1'])
    await this.#run(release, ['partition', 'move', 'moved:0', '--to', '1,2,3', '--wait', '2m'])
  }

  #backup(release: string, args: readonly string[], expectedError?: string): Promise<void> {
    return this.#run(release, ['backup', ...args], expectedError)
  }

  /** Runs a `millrace` command. It must succeed, or fail with `expectedError` if that is given. */
  async #run(release: string, args: readonly string[], expectedError?: string): Promise<void> {
    const { bootstrap, url, old } = this.#options
    this.#apiKey ??= (await this.#request<{ key: string }>('POST', 'api-keys', {})).key
    const environment = { MILLRACE_BOOTSTRAP: bootstrap, MILLRACE_URL: url, MILLRACE_API_KEY: this.#apiKey }
    const { code, stdout, stderr } = await runUnchecked(process.execPath, [release, ...args], {
      environment,
      timeoutMs: COMMAND_MS_MAX,
    })
    if (expectedError === undefined ? code === 0 : code !== 0 && stderr.includes(expectedError)) return
    const name = release === old ? 'old' : 'next'
    throw new Error(`'${args[0]} ${args[1]}' of the ${name} release exited with ${code}: ${stderr}${stdout}`)
  }

  async #request<Body>(method: string, path: string, body?: object): Promise<Body> {
    for (let attempt = 1; ; attempt++) {
      const reply = await this.#options.send(method, path, body && { body })
      if (reply !== null && reply.status < 300) return reply.body as Body
      if (attempt === REQUEST_ATTEMPTS_MAX || (reply !== null && reply.status < 500))
        throw new Error(`${method} ${path} failed: ${JSON.stringify(reply)}`)
      await sleep(RETRY_MS)
    }
  }
}
