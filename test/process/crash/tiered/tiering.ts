import { once } from 'node:events'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { FaultyS3Server, STALL_MS_MAX } from '../../../support/fakes/faulty-s3-server.ts'
import { isRecordObject } from '../../../support/fakes/faulty-store.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import type { CrashServer } from '../crash-runner.ts'
import { httpRequest } from '../http-request.ts'
import type { Violation } from '../violations.ts'

/** The configs of a topic that keeps its records locally only until they are archived. */
export const TIERED_TOPIC = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }

/** An upload that stalls for longer than this could outlive the folder of its deleted topic. */
const DELETE_DELAY_MS = 3 * STALL_MS_MAX
const WRITE_WAIT_MS = 3_000
const CHECK_MS_MAX = 120_000
const POLL_MS = 250

/** The fields of the HTTP API's `ArchiveCheck` that decide the result. */
interface ArchiveCheck {
  readonly id: string
  readonly done: boolean
  readonly error: string | null
  readonly object_count: number
  readonly damaged: readonly object[]
  readonly unchecked: readonly object[]
  readonly unaccounted: readonly { readonly prefix: string }[]
}

/** The `--tiered` option of the crash and chaos harnesses: a faulty bucket, and the final check of its content. */
export class Tiering {
  /** The broker configs. */
  readonly settings: Readonly<Record<string, string>>
  /** Filled by `check`. */
  readonly violations: Violation[] = []
  readonly #bucket: FaultyS3Server
  readonly #random: () => number

  private constructor(bucket: FaultyS3Server, url: string, random: () => number) {
    this.#bucket = bucket
    this.#random = random
    this.settings = {
      'remote.storage.url': url,
      'remote.delete.delay.ms': `${DELETE_DELAY_MS}`,
      // With `local.retention.bytes=0`, each check closes the active segment.
      'log.retention.check.interval.ms': '500',
    }
  }

  /** Starts the bucket at `host`. Brokers inherit their credentials from this process. */
  static async start(host: string, seed: number): Promise<Tiering> {
    Object.assign(process.env, { AWS_ACCESS_KEY_ID: 'harness', AWS_SECRET_ACCESS_KEY: 'harness' })
    const bucket = new FaultyS3Server(seededRandom(seed))
    return new Tiering(bucket, await bucket.listen(host), seededRandom(seed + 1))
  }

  /** Returns `server` with tiered topics. It is killed at a write to the bucket, and checked before it stops. */
  wrap(server: CrashServer, http: string): CrashServer {
    return {
      ...server,
      topicConfigs: TIERED_TOPIC,
      start: async () => {
        const running = await server.start()
        return {
          bootstrap: running.bootstrap,
          kill: () => this.#untilWrite().then(() => running.kill()),
          stop: () => this.check(http).then(() => running.stop()),
        }
      },
    }
  }

  /** Resolves just before or just after the next write takes effect, or when none has come for a while. */
  async #untilWrite(): Promise<void> {
    const event = this.#random() < 0.5 ? 'write' : 'written'
    await once(this.#bucket, event, { signal: AbortSignal.timeout(WRITE_WAIT_MS) }).catch(() => {})
  }

  /** Ends the bucket's faults, and runs `millrace archive check --full` on the broker at `http`. */
  async check(http: string): Promise<void> {
    const { objects, downloadedKeys, revivedKeys, counts } = this.#bucket
    // Only fetches and timestamp lookups have downloaded records so far.
    const downloaded = downloadedKeys.size
    if (downloaded === 0) this.violations.push({ rule: 'archive-unused', detail: 'no client read an object' })
    this.#bucket.heal()
    // The folders of deleted topics are accounted for until they are emptied.
    await sleep(DELETE_DELAY_MS + STALL_MS_MAX)
    const check = await runCheck(http)
    if (check === null)
      return void this.violations.push({ rule: 'archive-unchecked', detail: 'the check timed out' })
    // The retry of a hanging upload comes up to a minute later, and thus after this harness's short deletion delay.
    const unaccounted = check.unaccounted.filter(({ prefix }) =>
      [...objects.keys()].some((key) => key.startsWith(prefix) && !revivedKeys.has(key)),
    )
    for (const [kind, findings] of Object.entries({ damaged: check.damaged, unaccounted }))
      for (const finding of findings)
        this.violations.push({ rule: `archive-${kind}`, detail: JSON.stringify(finding) })
    const requests = [...counts].sort().map(([name, count]) => `${count} ${name}`)
    console.log(`requests to the bucket: ${requests.join(', ')}`)
    console.log(
      `clients read ${downloaded} objects; ${[...objects.keys()].filter(isRecordObject).length} remain; ` +
        `${check.object_count} checked, ${check.damaged.length} damaged, ${check.unaccounted.length} unaccounted, ` +
        `${revivedKeys.size} stored again after their deletion`,
    )
  }
}

/** Repeats the check until it has covered all partitions. Resolves to null on timeout. */
async function runCheck(http: string): Promise<ArchiveCheck | null> {
  let check: ArchiveCheck | null = null
  for (const endMs = performance.now() + CHECK_MS_MAX; performance.now() < endMs; await sleep(POLL_MS)) {
    const reply = await (check === null
      ? httpRequest(http, 'POST', 'archive/checks', { body: { full: true } })
      : httpRequest(http, 'GET', `archive/checks/${check.id}`))
    check = (reply !== null && reply.status < 300 ? reply.body : null) as ArchiveCheck | null
    if (check?.done !== true) continue
    if (check.error === null && check.unchecked.length === 0) return check
    console.log(`the check of the archive is incomplete: ${check.error ?? JSON.stringify(check.unchecked)}`)
    check = null
  }
  return null
}
