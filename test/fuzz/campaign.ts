import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { loadCompression } from '../../src/protocol/compression.ts'
import { nextTurn } from '../support/runtime/wait.ts'
import { batches, compression, smallFiles } from './binary-format-targets.ts'
import { CertificatesTarget } from './certificates.ts'
import { counters, increments } from './counters.ts'
import { DirectoryTarget } from './data-directory-corruption.ts'
import { decoders, splitter } from './decoders.ts'
import { GroupProtocolsTarget } from './group-protocols.ts'
import { GrpcTarget } from './grpc-listener.ts'
import { peerCommands, peerFrames } from './inter-broker-messages.ts'
import { jobLogs } from './job-log-replay.ts'
import { jsonPaths } from './json-paths.ts'
import { PeerTrafficTarget } from './peer-traffic.ts'
import { Random } from './random.ts'
import { limits } from './rate-limits.ts'
import { RespTarget, respCommands } from './redis-protocol.ts'
import { LiveBroker, LiveTarget, ProduceTarget } from './running-broker-targets.ts'
import { sessions } from './sessions/auth-fuzz-target.ts'
import { destinations } from './ssrf-protection.ts'
import { machineLogs } from './state-machine-replay.ts'
import type { FuzzInputs, FuzzTarget } from './target.ts'
import { webhookSettings } from './webhook-definitions.ts'
import { webhookLogs } from './webhook-log-replay.ts'
import { WebhookResponsesTarget } from './webhook-responses.ts'

interface Finding {
  readonly target: string
  readonly seed: number
  readonly iteration: number
  readonly error: string
}

interface Report {
  readonly executions: number
  /** Execution counts by target and outcome. */
  readonly outcomes: ReadonlyMap<string, number>
  readonly findings: readonly Finding[]
  readonly delayMsMax: number
  readonly residentBytesMax: number
}

interface CampaignOptions {
  readonly seed: number
  /** Called between iterations with the number of executions so far. */
  readonly isDone: (executions: number) => boolean
  /** The directory for failing inputs, or null to discard them. */
  readonly findingsDirectory: string | null
  readonly log: (line: string) => void
  /**
   * Whether to report slowness and memory growth. Disable this on a shared machine or in a shared process.
   */
  readonly isTimed: boolean
  /** Restricts the campaign to one target, and optionally to one iteration. */
  readonly only?: { readonly target: string; readonly iteration: number | null }
}

/** The CPU time limit for one execution of a synchronous target. */
const CPU_MS_MAX = 250
const LOOP_DELAY_MS_MAX = 1000
const RESIDENT_BYTES_MAX = 1500 * 1024 * 1024
const FINDINGS_MAX = 50
/** The timeout for one asynchronous execution or close. */
const WAIT_MS_MAX = 20_000
const SLICE_MS = 50
/**
 * Executions per turn of a fuzz target, per unit of its weight, when timing checks are off. The cap lets a
 * short run reach every target.
 */
const SLICE_EXECUTIONS = 50
const REPORT_MS = 15_000

/**
 * Runs the fuzz targets in weighted round-robin order until `isDone` returns true or there are too many
 * findings.
 */
export async function runCampaign(options: CampaignOptions): Promise<Report> {
  await loadCompression()
  const campaign = new Campaign(options)
  process.on('uncaughtException', campaign.onUncaught)
  process.on('unhandledRejection', campaign.onUncaught)
  try {
    await campaign.run()
  } finally {
    process.off('uncaughtException', campaign.onUncaught)
    process.off('unhandledRejection', campaign.onUncaught)
  }
  return campaign.report()
}

class Campaign {
  readonly #options: CampaignOptions
  readonly #targets: readonly FuzzTarget[]
  readonly #iterations = new Map<string, number>()
  readonly #outcomes = new Map<string, number>()
  readonly #findings: Finding[] = []
  readonly #seen = new Set<string>()
  readonly #delay = monitorEventLoopDelay({ resolution: 10 })
  #current: { target: FuzzTarget; iteration: number; inputs: FuzzInputs } | null = null
  #executions = 0
  #delayMsMax = 0
  #residentBytesMax = 0
  #reportedMs = performance.now()
  #watchedCpu = process.cpuUsage()

  constructor(options: CampaignOptions) {
    this.#options = options
    const live = new LiveBroker()
    const all: FuzzTarget[] = [
      decoders,
      splitter,
      batches,
      compression,
      smallFiles,
      machineLogs,
      limits,
      counters,
      increments,
      jsonPaths,
      destinations,
      webhookSettings,
      webhookLogs,
      jobLogs,
      peerFrames,
      peerCommands,
      respCommands,
      sessions,
      new DirectoryTarget(),
      new LiveTarget(live),
      new ProduceTarget(live),
      new GroupProtocolsTarget(),
      new RespTarget(),
      new GrpcTarget(),
      new CertificatesTarget(),
      new PeerTrafficTarget(),
      new WebhookResponsesTarget(),
    ]
    const only = options.only?.target
    this.#targets =
      only === undefined
        ? all.filter(({ isOptIn }) => isOptIn !== true)
        : all.filter(({ name }) => name === only)
    if (this.#targets.length === 0)
      throw new Error(`unknown target ${only}; available targets: ${all.map(({ name }) => name)}`)
  }

  readonly onUncaught = (error: unknown): void => {
    this.#recordFinding(error, 'escaped: ')
  }

  async run(): Promise<void> {
    const { isDone, only } = this.#options
    this.#delay.enable()
    if (only?.iteration !== undefined && only.iteration !== null) {
      await this.#execute(this.#targets[0]!, only.iteration)
    } else {
      while (!isDone(this.#executions) && this.#findings.length < FINDINGS_MAX)
        for (const target of this.#targets) await this.#slice(target)
    }
    for (const target of this.#targets) await this.#close(target)
    this.#checkResources()
    this.#delay.disable()
  }

  report(): Report {
    return {
      executions: this.#executions,
      outcomes: this.#outcomes,
      findings: this.#findings,
      delayMsMax: this.#delayMsMax,
      residentBytesMax: this.#residentBytesMax,
    }
  }

  async #slice(target: FuzzTarget): Promise<void> {
    const endMs = performance.now() + SLICE_MS * target.weight
    const executionsMax = this.#options.isTimed ? Number.POSITIVE_INFINITY : SLICE_EXECUTIONS * target.weight
    for (let count = 0; count < executionsMax && performance.now() < endMs; count++) {
      if (this.#options.isDone(this.#executions)) break
      const iteration = this.#iterations.get(target.name) ?? 0
      this.#iterations.set(target.name, iteration + 1)
      await this.#execute(target, iteration)
    }
    // Let the live broker's timers and sockets run.
    await nextTurn()
    this.#checkResources()
  }

  async #execute(target: FuzzTarget, iteration: number): Promise<void> {
    const random = Random.of(this.#options.seed, target.name, iteration)
    const inputs: FuzzInputs = new Map()
    this.#current = { target, iteration, inputs }
    this.#executions++
    const cpuStart = process.cpuUsage()
    try {
      const result = target.run(random, inputs)
      if (typeof result === 'string') {
        this.#count(`${target.name}: ${result}`)
        const { user, system } = process.cpuUsage(cpuStart)
        if (this.#options.isTimed && (user + system) / 1000 > CPU_MS_MAX)
          this.#recordFinding(new Error(`took ${(user + system) / 1000} ms`), 'slow: ')
      } else {
        this.#count(`${target.name}: ${await withTimeout(WAIT_MS_MAX, result)}`)
      }
    } catch (error) {
      this.#recordFinding(error, '')
      await this.#close(target)
    }
  }

  async #close(target: FuzzTarget): Promise<void> {
    try {
      if (target.close !== undefined) await withTimeout(WAIT_MS_MAX, target.close())
    } catch (error) {
      this.#recordFinding(error, 'closing: ')
    }
  }

  #count(outcome: string): void {
    this.#outcomes.set(outcome, (this.#outcomes.get(outcome) ?? 0) + 1)
  }

  #recordFinding(error: unknown, prefix: string): void {
    const { target, iteration, inputs } = this.#current!
    const text = `${prefix}${error instanceof Error ? (error.stack ?? error.message) : String(error)}`
    const signature = text
      .split('\n')
      .slice(0, 3)
      .join(' | ')
      .replaceAll(/\d+(\.\d+)? ms/g, 'ms')
    const finding = { target: target.name, seed: this.#options.seed, iteration, error: text }
    this.#count(`${target.name}: FOUND ${signature}`)
    if (this.#seen.has(signature)) return
    this.#seen.add(signature)
    this.#findings.push(finding)
    this.#options.log(`${target.name} ${iteration}: ${text}`)
    if (this.#options.findingsDirectory === null) return
    mkdirSync(this.#options.findingsDirectory, { recursive: true })
    const hexInputs = Object.fromEntries([...inputs].map(([name, bytes]) => [name, bytes.toString('hex')]))
    const file = join(
      this.#options.findingsDirectory,
      `${target.name}-${this.#options.seed}-${iteration}.json`,
    )
    writeFileSync(file, `${JSON.stringify({ ...finding, inputs: hexInputs }, null, 2)}\n`)
  }

  #checkResources(): void {
    const delayMs = this.#delay.max / 1e6
    this.#delay.reset()
    const residentBytes = process.memoryUsage.rss()
    if (delayMs > this.#delayMsMax) this.#delayMsMax = delayMs
    if (residentBytes > this.#residentBytesMax) this.#residentBytesMax = residentBytes
    if (this.#current !== null && this.#options.isTimed) {
      // Report a delay only if this process was using the CPU. Otherwise another process may have caused it.
      const { user, system } = process.cpuUsage(this.#watchedCpu)
      if (delayMs > LOOP_DELAY_MS_MAX && (user + system) / 1000 > 0.8 * delayMs)
        this.#recordFinding(new Error(`the event loop was blocked for ${delayMs} ms`), 'delay: ')
      if (residentBytes > RESIDENT_BYTES_MAX)
        this.#recordFinding(new Error('resident memory exceeded the limit'), 'memory: ')
    }
    this.#watchedCpu = process.cpuUsage()
    if (performance.now() - this.#reportedMs < REPORT_MS) return
    this.#reportedMs = performance.now()
    this.#options.log(
      `${this.#executions} executions, ${this.#outcomes.size} outcomes, ${this.#findings.length} findings, ` +
        `${Math.round(residentBytes / 1048576)} MiB, delay at most ${Math.round(this.#delayMsMax)} ms`,
    )
  }
}

/** Rejects if the promise does not settle within `waitMs`. */
async function withTimeout<Value>(waitMs: number, promise: Promise<Value>): Promise<Value> {
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error('timed out')), waitMs)
  })
  try {
    return await Promise.race([promise, timeout])
  } finally {
    clearTimeout(timer)
  }
}
