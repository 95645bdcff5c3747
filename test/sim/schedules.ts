import type { HeldSchedule } from '../../src/extensions/scheduler/held-schedules.ts'
import type { WorkedRun } from '../../src/extensions/scheduler/run-book.ts'
import type { SchedulerCommand, SchedulerReply } from '../../src/extensions/scheduler/schedule-command.ts'
import { isRefused } from '../../src/machine/answers.ts'
import type { ClusterClient } from './cluster-client.ts'
import { COMMITTED, readWhole } from './consumers.ts'
import { Violation } from './violation.ts'
import { PARTITIONS, type World } from './world.ts'

const KEY = 'schedules'
const TOPIC = 'ticks'
const STEP_MS = 5_000
const WORKERS = 3
const LEASE_MS = 3_000
const COMPLETE_CHANCE = 0.7

/**
 * A schedule that writes to a topic, and workers that do the runs of another one, at any of the brokers. In the end there is one record for each time, and no
 * run was over twice or given to two workers under one token.
 */
export class ScheduleClients {
  readonly #world: World
  readonly #lives: Promise<void>[] = []
  readonly #tokens = new Set<number>()
  readonly #completed = new Set<string>()

  constructor(world: World) {
    this.#world = world
  }

  begin(isOver: () => boolean): void {
    const owner = this.#world.newClient('scheduler')
    const begun = this.#begin(owner)
    this.#lives.push(begun)
    for (let index = 0; index < WORKERS; index++) {
      const client = this.#world.newClient(`w${index}`)
      const live = async (): Promise<void> => {
        await begun
        for (let number = 0; !isOver(); number++) await this.#work(client, `w${index}-${number}`)
      }
      this.#lives.push(live())
    }
    for (const life of this.#lives) this.#world.begin(life)
  }

  /** Ends the schedule, and looks for its runs. @throws Violation */
  async finish(): Promise<void> {
    await Promise.all(this.#lives)
    const client = this.#world.newClient('reader')
    const paused = await submitToScheduler(this.#world, client, { kind: 'pause', id: TOPIC })
    const { progress } = (paused as { readonly state: { readonly schedule: HeldSchedule } }).state.schedule
    let times: number[] = []
    while (times.length < progress.runs) {
      await client.pause()
      times = (await this.#read(client)) ?? times
    }
    times.sort((one, other) => one - other)
    // Now, by the clock of the leader. By one that was ahead it has run for times that are still to come, and not for those before them.
    const past = times.filter((at) => at <= progress.sinceMs)
    const wrong = past.findIndex((at, index) => at !== past[0]! + index * STEP_MS)
    if (wrong >= 0) throw new Violation(`schedules: behind ${past[wrong - 1]} comes ${past[wrong]}`)
    const lastMs = past.length === times.length ? (past.at(-1) ?? null) : progress.lastMs
    if (times.length !== progress.runs || lastMs !== progress.lastMs || new Set(times).size !== times.length)
      throw new Violation(`schedules: ${times.length} runs are there, and ${progress.runs} were told`)
    this.#world.counted('a run of a schedule')
  }

  async #begin(client: ClusterClient): Promise<void> {
    await this.#world.makeTopic(client, TOPIC, {})
    const pattern = `@every ${STEP_MS / 1_000}s`
    const misfire = { policy: 'fire_all', max: 10_000 } as const
    const schedules = [
      { id: TOPIC, definition: { pattern, misfire, target: { topic: TOPIC } }, endMs: null },
      {
        id: 'job',
        definition: { pattern, target: { worker: 'w' }, overlap: 'buffer_all' as const },
        endMs: null,
      },
    ]
    while ((await submitToScheduler(this.#world, client, { kind: 'put', schedules })).kind !== 'put')
      await client.pause()
  }

  /** Takes a run, and does it, or forgets it. */
  async #work(client: ClusterClient, id: string): Promise<void> {
    const { process } = client
    const ask = { id, worker: 'w', owner: id, leaseMs: LEASE_MS }
    const taken = await submitOnce(this.#world, { kind: 'work', work: { kind: 'take', ask, waitMs: 2_000 } })
    if (taken?.kind !== 'taken') return process.sleep(this.#world.habits.pauseMs * process.random())
    const { run } = taken
    const { token } = run.work
    if (this.#tokens.has(token)) throw new Violation(`schedules: the token ${token} was given twice`)
    this.#tokens.add(token)
    await process.sleep(process.random() * LEASE_MS * 1.2)
    if (process.random() > COMPLETE_CHANCE) return
    const told = await submitOnce(this.#world, {
      kind: 'work',
      work: { kind: 'complete', runId: run.id, token },
    })
    if (told?.kind === 'run') this.#over(told.run)
  }

  #over({ id }: WorkedRun): void {
    if (this.#completed.has(id)) throw new Violation(`schedules: ${id} was over twice`)
    this.#completed.add(id)
    this.#world.counted('a worker has done a run')
  }

  /** The times for which there are records; null: they can't all be read now. */
  async #read(client: ClusterClient): Promise<number[] | null> {
    const times: number[] = []
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const target = { topic: TOPIC, partition }
      const found = await readWhole(client, target, COMMITTED)
      if (found === null) return null
      for (const { value } of found.records) times.push(Date.parse(value.slice(TOPIC.length + 1)))
    }
    return times
  }
}

/** Submits a command to random brokers until one returns a reply. */
export async function submitToScheduler(
  world: World,
  client: ClusterClient,
  command: SchedulerCommand,
): Promise<SchedulerReply> {
  for (;;) {
    const reply = await submitOnce(world, command)
    if (reply !== null) return reply
    await client.pause()
  }
}

/** Returns null if the command was rejected or got no reply. */
async function submitOnce(world: World, command: SchedulerCommand): Promise<SchedulerReply | null> {
  const reply = await world.askSome(({ schedules }) => schedules.port.submit(KEY, command))
  return reply === null || isRefused(reply) ? null : reply
}
