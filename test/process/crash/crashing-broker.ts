import { freePorts } from '../../support/runtime/free-ports.ts'
import { sleep } from '../../support/runtime/wait.ts'
import { standaloneServer } from './brokers-under-test.ts'
import type { CrashPlan, CrashServer } from './crash-runner.ts'
import { readElectionTimes } from './election-times.ts'
import { toAnyBroker } from './http-request.ts'
import { monotonicEpochMs, type ServiceWorkloadContext } from './service-workload.ts'
import type { Violation } from './violations.ts'

/** The options of a crash test that runs only against Millrace. Data is stored in `directory`. */
export interface MillraceCrashPlan extends Pick<CrashPlan, 'rounds' | 'seed' | 'log'> {
  readonly directory: string
}

/** A running broker or cluster. A cluster has no `log`, because it writes log files. */
type RunningServer = Awaited<ReturnType<CrashServer['start']>> & { readonly log?: string }

interface Clients {
  /** The number of completed requests. */
  readonly completed: number
}

interface KillTimes {
  readonly random: () => number
  /** The longest time under load between two kills. */
  readonly loadMsMax: number
}

const LOCALHOST = '127.0.0.1'
const PAUSE_MS_MAX = 100
const KILL_WHILE_STARTING_PROBABILITY = 0.3
const STARTING_MS_MAX = 1_000
const PROGRESS_MS = 60_000
const PROGRESS_POLL_MS = 10
const LEVEL_ERROR = '"level":"error"'

/** A broker or cluster with HTTP listeners that is repeatedly killed and restarted. */
export class CrashingBroker {
  /** The HTTP address (host:port) of each broker. */
  readonly http: readonly string[]
  /** The Unix time of each kill or graceful stop. */
  readonly stopTimesMs: number[] = []
  /** Errors that a standalone broker logged. A kill must not cause any. */
  readonly loggedErrors: Violation<'error-logged'>[] = []
  readonly #directory: string
  readonly #host: CrashServer
  #server: RunningServer | null = null

  private constructor(directory: string, host: CrashServer, http: readonly string[]) {
    this.#directory = directory
    this.http = http
    this.#host = host
  }

  /**
   * Starts `cluster`, or a standalone broker in `directory` if `cluster` is null.
   * @param entry The standalone broker's entry script. Default: the local build.
   */
  static async start(
    directory: string,
    cluster: CrashServer | null = null,
    entry?: string,
    settings: Readonly<Record<string, string>> = {},
  ): Promise<CrashingBroker> {
    const http = cluster?.http ?? [`${LOCALHOST}:${(await freePorts(1))[0]}`]
    const program = entry === undefined ? undefined : [process.execPath, entry]
    const host = cluster ?? standaloneServer(directory, { ...settings, 'http.listener': http[0]! }, program)
    const broker = new CrashingBroker(directory, host, http)
    broker.#server = await host.start()
    return broker
  }

  get bootstrap(): string {
    return this.#server!.bootstrap
  }

  /** Returns the context for running a service workload against these brokers. */
  workloadContext(random: () => number): ServiceWorkloadContext {
    const { bootstrap, http, stopTimesMs: faultTimesMs } = this
    const logs = { directory: this.#directory, brokers: http.length }
    // A standalone broker changes leadership only when it restarts.
    const electionTimesMs = async (service: string, machineCount: number) =>
      http.length > 1 ? await readElectionTimes(logs, service, machineCount) : []
    const timeline = {
      faultTimesMs,
      disconnectTimesMs: [],
      recoveryTimesMs: [],
      staleMsMax: 0,
      clockSkews: [],
      electionTimesMs,
    }
    const send = toAnyBroker(http, random)
    return { bootstrap, http, send, random, timeline, clientHost: LOCALHOST, directory: this.#directory }
  }

  /**
   * Kills and restarts the server `rounds` times, sometimes also during startup. Waits for a completed
   * request after each round.
   */
  async killRepeatedly(
    { rounds, log }: MillraceCrashPlan,
    clients: Clients,
    { random, loadMsMax }: KillTimes,
  ): Promise<void> {
    for (let round = 1; round <= rounds; round++) {
      await sleep(random() * loadMsMax)
      await this.killAndRestart(random)
      await progress(clients)
      log?.(`round ${round} of ${rounds}: ${clients.completed} requests completed`)
    }
  }

  /** Kills the server, sometimes again during startup, and restarts it. */
  async killAndRestart(random: () => number): Promise<void> {
    await this.kill()
    await sleep(random() * PAUSE_MS_MAX)
    while (random() < KILL_WHILE_STARTING_PROBABILITY) {
      await this.#host.killWhileStarting(random() * STARTING_MS_MAX)
      this.stopTimesMs.push(monotonicEpochMs())
    }
    this.#server = await this.#host.start()
  }

  /** Restarts the server gracefully, and runs `whileStopped` in between. */
  async restart(whileStopped?: () => Promise<void>): Promise<void> {
    this.stopTimesMs.push(monotonicEpochMs())
    await this.#server!.stop()
    this.#collectErrors()
    await whileStopped?.()
    this.#server = await this.#host.start()
  }

  /** Stops all running brokers gracefully. */
  async stop(): Promise<void> {
    await this.#server!.stop()
  }

  async kill(): Promise<void> {
    await this.#server!.kill()
    this.stopTimesMs.push(monotonicEpochMs())
    this.#collectErrors()
  }

  #collectErrors(): void {
    const { log = '' } = this.#server!
    const lines = log.split('\n').filter((line) => line.includes(LEVEL_ERROR))
    if (lines.length > 0) this.loggedErrors.push({ rule: 'error-logged', detail: lines.join('\n') })
  }
}

/** Resolves when another request has completed. Rejects after one minute. */
export async function progress(clients: Clients): Promise<void> {
  const { completed } = clients
  const endMs = performance.now() + PROGRESS_MS
  while (clients.completed === completed) {
    if (performance.now() > endMs) throw new Error(`no request completed in ${PROGRESS_MS} ms`)
    await sleep(PROGRESS_POLL_MS)
  }
}
