import type { DataDirectory } from '../../../src/storage/directory/data-directory.ts'
import type { Log } from '../../../src/storage/log/log.ts'
import { append, openDirectory, startTerm, TOPIC_ID } from '../../support/fixtures/storage.ts'
import { nextTurn } from '../../support/runtime/wait.ts'
import { CONFIG, type StorageRun } from './durability-checker.ts'

/** One step of a storage workload. `count` is a number of batches. */
export type Step =
  | { readonly kind: 'append' | 'truncate' | 'start'; readonly count: number }
  | { readonly kind: 'term' | 'checkpoint' | 'create' | 'delete' | 'retention' | 'time' | 'reopen' }

/** A fixed workload that covers every storage operation. */
export const FULL_WORKLOAD: readonly Step[] = [
  { kind: 'term' },
  { kind: 'append', count: 12 },
  { kind: 'checkpoint' },
  { kind: 'create' },
  { kind: 'term' },
  { kind: 'append', count: 10 },
  { kind: 'truncate', count: 8 },
  { kind: 'append', count: 3 },
  { kind: 'start', count: 4 },
  { kind: 'retention' },
  { kind: 'delete' },
  { kind: 'time' },
  { kind: 'append', count: 5 },
]

const RANDOM_KINDS: readonly Step['kind'][] = [
  'append',
  'append',
  'append',
  'truncate',
  'start',
  'term',
  'checkpoint',
  'create',
  'delete',
  'retention',
  'time',
  'reopen',
]
const COUNT_MAX = 15
/** The first write syncs its segment, and later ones use a write-ahead log with frequent checkpoints. */
const WAL_LIMITS = { writeRateMin: 1, fileBytes: 8192 }

/** Generates a workload with `steps` random steps. `random` returns numbers in [0, 1). */
export function randomWorkload(random: () => number, steps: number): Step[] {
  const workload: Step[] = [{ kind: 'term' }, { kind: 'append', count: 5 }]
  for (let index = 0; index < steps; index++) {
    const kind = RANDOM_KINDS[Math.floor(random() * RANDOM_KINDS.length)]!
    workload.push({ kind, count: 1 + Math.floor(random() * COUNT_MAX) })
  }
  return workload
}

/** Awaits `promise` while advancing the clock, so that operations waiting for disk space retry. */
export async function withTime<T>({ environment }: StorageRun, promise: Promise<T>): Promise<T> {
  let isSettled = false
  const onSettled = (): void => {
    isSettled = true
  }
  promise.then(onSettled, onSettled)
  for (let turn = 0; !isSettled; turn++) {
    if (turn > 500) throw new Error('never settled')
    await nextTurn()
    if (turn > 5) environment.advance(500)
  }
  return promise
}

/** Opens the data directory and runs the steps. Throws if the disk fails or the log is corrupt. */
export async function runWorkload(run: StorageRun, steps: readonly Step[]): Promise<void> {
  let directory = await open(run)
  const log =
    directory.get('t', 0) ??
    (await withTime(
      run,
      directory.createPartition({
        topic: 't',
        topicId: TOPIC_ID,
        partition: 0,
        replicaId: '1',
        voters: ['1'],
      }),
    ))
  run.expected.isCreated = true
  let runner = new StepRunner(run, directory, log)
  for (const step of steps) {
    if (step.kind === 'reopen') {
      await withTime(run, directory.close())
      directory = await open(run)
      runner = new StepRunner(run, directory, directory.get('t', 0)!)
    } else await runner.step(step)
  }
  await withTime(run, directory.close())
}

function open(run: StorageRun): Promise<DataDirectory> {
  const { fileSystem, environment, keyStreams } = run
  return withTime(
    run,
    openDirectory(keyStreams?.encrypt(fileSystem) ?? fileSystem, {
      environment,
      config: CONFIG,
      walLimits: WAL_LIMITS,
    }),
  )
}

class StepRunner {
  readonly #run: StorageRun
  readonly #directory: DataDirectory
  readonly #log: Log

  constructor(run: StorageRun, directory: DataDirectory, log: Log) {
    this.#run = run
    this.#directory = directory
    this.#log = log
    if (log.damage !== null) throw log.damage
    log.highWatermark = run.expected.endMin
    // Exercise both paths: a sync as part of the write, and a separate sync after it.
    log.hasWriteWaiters = () => log.endOffset % 2 === 0
  }

  async step(step: Exclude<Step, { kind: 'reopen' }>): Promise<void> {
    const { environment } = this.#run
    if (step.kind === 'append') await this.#append(step.count)
    else if (step.kind === 'truncate') await this.#truncate(step.count)
    else if (step.kind === 'start') await this.#advanceStart(step.count)
    else if (step.kind === 'term') await this.#term()
    else if (step.kind === 'checkpoint') await this.#wait(this.#directory.checkpoint())
    else if (step.kind === 'create') await this.#create()
    else if (step.kind === 'delete') await this.#delete()
    else if (step.kind === 'retention') await this.#retention()
    else environment.advance(20)
    // A truncation that could not read the log leaves it damaged. A broker would not write to it either.
    if (this.#log.damage !== null) throw this.#log.damage
  }

  #wait<T>(promise: Promise<T>): Promise<T> {
    return withTime(this.#run, promise)
  }

  async #append(count: number): Promise<void> {
    const { expected } = this.#run
    const log = this.#log
    for (let index = 0; index < count; index++) {
      if (log.appendRejection() !== null) break
      const offset = log.endOffset
      expected.batches.set(offset, append(log, { valueBytes: (offset * 37) % 150 }))
    }
    await this.#wait(log.flushAll())
    expected.endMin = log.endOffset
    log.highWatermark = log.endOffset
  }

  async #term(): Promise<void> {
    const log = this.#log
    const term = log.replica.hardState.term + 1
    await this.#wait(this.#directory.journal.durable(startTerm(log, term)))
    this.#run.expected.termMin = term
  }

  /** Appends uncommitted batches and truncates them. */
  async #truncate(count: number): Promise<void> {
    const { expected } = this.#run
    const log = this.#log
    const committed = log.endOffset
    for (let index = 0; index < count && log.appendRejection() === null; index++) {
      const offset = log.endOffset
      expected.batches.set(offset, append(log, { valueBytes: 100 }))
    }
    const { term, minor } = log.marks.last()
    const next = { term: term + 1, minor: 0, startOffset: committed, voters: ['1'], oldVoters: null }
    log.replica.setHardState({ term: next.term, votedFor: '1' })
    await this.#wait(log.replica.truncateTo({ term, minor, offset: committed }, [next]))
    expected.termMin = next.term
  }

  async #advanceStart(count: number): Promise<void> {
    const { expected } = this.#run
    const to = Math.min(this.#log.startOffset + count, this.#log.highWatermark)
    expected.startMax = to
    await this.#wait(this.#log.advanceStartTo(to))
    expected.startMin = to
  }

  async #retention(): Promise<void> {
    const { expected, environment } = this.#run
    const log = this.#log
    expected.startMax = log.endOffset
    await this.#wait(log.applyRetention(environment.wallMs()))
    expected.startMin = log.startOffset
    expected.startMax = log.startOffset
  }

  async #create(): Promise<void> {
    const { expected } = this.#run
    if (expected.secondPartition === 'exists') return
    expected.secondPartition = 'maybe'
    const spec = { topic: 'u', topicId: TOPIC_ID, partition: 0, replicaId: '1', voters: ['1'] }
    await this.#wait(this.#directory.createPartition(spec))
    expected.secondPartition = 'exists'
  }

  async #delete(): Promise<void> {
    const { expected } = this.#run
    if (expected.secondPartition !== 'exists') return
    expected.secondPartition = 'maybe'
    await this.#wait(this.#directory.deletePartition(this.#directory.get('u', 0)!))
    expected.secondPartition = 'deleted'
  }
}
