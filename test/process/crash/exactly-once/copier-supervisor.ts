import { clientProgram } from '../../../support/clients/external-clients.ts'
import { Child } from '../../../support/runtime/child-process.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import type { SourceRange } from './copied-record.ts'
import type { CopierSettings } from './copier-process-helpers.ts'

/** Describes the copiers of one client library. */
interface PipelinePlan {
  readonly name: string
  readonly copiers: number
  /**
   * Whether the client sends its member id with offsets, so that the broker fences replaced members
   * (KIP-447).
   */
  readonly isFencedByGroup: boolean
  readonly command: string
  readonly program: string
}

/** The settings that the copiers of all pipelines have in common. */
type SharedSettings = Pick<
  CopierSettings,
  'bootstrap' | 'source' | 'targetPartitions' | 'transactionTimeoutMs' | 'sessionTimeoutMs' | 'careless'
>

/** Returns the pipelines to run: librdkafka if Python is available, kafkajs, and the Millrace client. */
export function pipelinePlans(python: string | null): PipelinePlan[] {
  const program = (name: string): string => builtFile(`test/process/crash/exactly-once/${name}`)
  const single = { copiers: 1, isFencedByGroup: false, command: process.execPath }
  const plans = [
    { ...single, name: 'kafkajs', program: program('kafkajs-copier.js') },
    { ...single, name: 'own', program: program('millrace-copier.js') },
  ]
  if (python === null) return plans
  const librdkafka = { copiers: 2, isFencedByGroup: true, command: python }
  return [
    { ...librdkafka, name: 'librdkafka', program: clientProgram('copier.py', 'process/crash') },
    ...plans,
  ]
}

interface Copier {
  readonly slot: number
  readonly child: Child
}

/** The delay before a copier that exited is replaced. */
const RESTART_MS = 200
const LOG_TAIL_LENGTH = 3_000

/** Runs the copier processes of one client library and replaces any that exit. */
export class Pipeline {
  readonly plan: PipelinePlan
  readonly target: string
  readonly group: string
  readonly commits: SourceRange[] = []
  /** Number of transactions that were acknowledged as committed. */
  transactions = 0
  /** Counts the copiers that exited with an error, by reason. */
  readonly exitReasons = new Map<string, number>()
  readonly #shared: SharedSettings
  readonly #onCommit: () => void
  readonly #copiers: Copier[] = []
  readonly #stalled = new Set<Copier>()
  readonly #transactionalIds: string[]
  #idCount = 0
  #isStopping = false

  constructor(plan: PipelinePlan, topicPrefix: string, shared: SharedSettings, onCommit: () => void) {
    this.plan = plan
    this.target = `${topicPrefix}-${plan.name}`
    this.group = `${topicPrefix}-${plan.name}`
    this.#shared = shared
    this.#onCommit = onCommit
    this.#transactionalIds = Array.from({ length: plan.copiers }, () => this.#nextId())
  }

  start(): void {
    for (let slot = 0; slot < this.plan.copiers; slot++) this.#startCopier(slot)
  }

  /**
   * Kills a copier and starts a replacement with the same transactional id, which aborts the open
   * transaction. With `isAbandoned` and group fencing, the replacement gets a new id and the transaction
   * times out.
   */
  async kill(slot: number, isAbandoned: boolean): Promise<void> {
    const copier = this.#copiers[slot]!
    this.#replace(slot, isAbandoned)
    await copier.child.kill('SIGKILL')
  }

  /**
   * Pauses a copier and replaces it as `kill` does. Returns a function that resumes the zombie, which must
   * then be fenced.
   */
  stall(slot: number, isAbandoned: boolean): () => void {
    const copier = this.#copiers[slot]!
    copier.child.process.kill('SIGSTOP')
    this.#stalled.add(copier)
    this.#replace(slot, isAbandoned)
    return () => copier.child.process.kill('SIGCONT')
  }

  /** Returns the end of each running copier's log, to explain a stall. */
  recentLogs(): string[] {
    return this.#copiers.map(
      ({ slot, child }) => `${this.plan.name} copier ${slot}:\n${child.stderr.slice(-LOG_TAIL_LENGTH)}`,
    )
  }

  /** Kills all copiers that were paused, including resumed ones. */
  async killStalled(): Promise<void> {
    await Promise.all([...this.#stalled].map(({ child }) => child.kill('SIGKILL')))
    this.#stalled.clear()
  }

  /** Stops the copiers gracefully. Resolves to a description of each that had to be killed after `waitMs`. */
  async stop(waitMs: number): Promise<string[]> {
    this.#isStopping = true
    const stopping = this.#copiers.map(async ({ slot, child }) => {
      child.process.stdin!.end()
      // The Python copier prints its stack on this signal.
      const timer = setTimeout(() => child.process.kill('SIGABRT'), waitMs)
      const { signal, stderr } = await child.exited
      clearTimeout(timer)
      return signal === 'SIGABRT' ? [`${this.plan.name} copier ${slot}: ${stderr.slice(-1_000)}`] : []
    })
    return (await Promise.all(stopping)).flat()
  }

  /** Kills all copiers without replacing them. */
  async killAll(): Promise<void> {
    this.#isStopping = true
    await this.killStalled()
    await Promise.all(this.#copiers.map(({ child }) => child.kill('SIGKILL')))
  }

  #nextId(): string {
    return `${this.group}-${this.#idCount++}`
  }

  #replace(slot: number, isAbandoned: boolean): void {
    if (isAbandoned && this.plan.isFencedByGroup) this.#transactionalIds[slot] = this.#nextId()
    this.#startCopier(slot)
  }

  #startCopier(slot: number): void {
    const settings: CopierSettings = {
      ...this.#shared,
      target: this.target,
      group: this.group,
      transactionalId: this.#transactionalIds[slot]!,
      // The first copier is a static member, and the others are dynamic.
      instanceId: slot === 0 ? `${this.group}-static` : null,
    }
    let reason: string | null = null
    const child = new Child(this.plan.command, [this.plan.program, JSON.stringify(settings)], {
      onLine: (line) => {
        if (line.startsWith('committed ')) this.#committed(line)
        else if (line.startsWith('ended ')) reason = line.slice('ended '.length)
      },
    })
    const copier = { slot, child }
    this.#copiers[slot] = copier
    void child.exited.then(({ code, stderr }) => {
      if (code === null) return
      const wasStalled = this.#stalled.delete(copier)
      if (code !== 0) {
        const cause = reason ?? `exit ${code}: ${stderr.slice(-500)}`
        this.#count(wasStalled ? `after a pause: ${cause}` : cause)
      }
      if (this.#isStopping) return
      setTimeout(() => {
        if (!this.#isStopping && this.#copiers[slot] === copier) this.#startCopier(slot)
      }, RESTART_MS)
    })
  }

  #committed(line: string): void {
    for (const text of line.split(' ').slice(1)) {
      const [partition, first, end] = text.split(':').map(Number)
      this.commits.push({ partition: partition!, first: first!, end: end! })
    }
    this.transactions++
    this.#onCommit()
  }

  #count(reason: string): void {
    const normalised = reason.replaceAll(/\d+/g, 'N')
    this.exitReasons.set(normalised, (this.exitReasons.get(normalised) ?? 0) + 1)
  }
}
