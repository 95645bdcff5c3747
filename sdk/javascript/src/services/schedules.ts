import type { NewSchedule, Run, Schedule, ScheduleChanges, TriggeredRun } from '../generated/models.ts'
import type { Input } from '../transport/spelling.ts'
import type { ListFilter, Transport } from '../transport/transport.ts'

/** Manages cron schedules. Calls for an unknown schedule throw `NotFoundError`. */
export class Schedules {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /**
   * Creates a schedule, or changes the settings that you pass. `unset` returns settings to their defaults. With
   * `target.queue`, each run enqueues one job in that queue.
   * @throws ConflictError if that queue does not exist
   */
  set(id: string, changes: Input<ScheduleChanges>, ...extra: []): Promise<Schedule> {
    return this.#transport.request('patch /v1/schedules/{id}', { path: { id }, extra, body: changes })
  }

  /** Like `set`, but the settings that you omit return to their defaults. */
  replace(id: string, schedule: Input<NewSchedule>, ...extra: []): Promise<Schedule> {
    return this.#transport.request('put /v1/schedules/{id}', { path: { id }, extra, body: schedule })
  }

  /** Returns a schedule with its state, such as the time of its next run. */
  get(id: string, ...extra: []): Promise<Schedule> {
    return this.#transport.request('get /v1/schedules/{id}', { path: { id }, extra })
  }

  /** Yields the schedules that you may describe. */
  list(filter: ListFilter<'/v1/schedules'> = {}): AsyncGenerator<Schedule> {
    return this.#transport.list('/v1/schedules', 'schedules', { query: filter })
  }

  async delete(id: string, ...extra: []): Promise<void> {
    await this.#transport.request('delete /v1/schedules/{id}', { path: { id }, extra })
  }

  /** Stops a schedule from starting runs until you resume it. */
  pause(id: string, ...extra: []): Promise<Schedule> {
    return this.#transport.request('post /v1/schedules/{id}/pause', { path: { id }, extra })
  }

  resume(id: string, ...extra: []): Promise<Schedule> {
    return this.#transport.request('post /v1/schedules/{id}/resume', { path: { id }, extra })
  }

  /** Starts an extra run of a schedule now. */
  trigger(id: string, ...extra: []): Promise<TriggeredRun> {
    return this.#transport.request('post /v1/schedules/{id}/trigger', { path: { id }, extra })
  }

  /** Yields the current and recent runs of a schedule. */
  runs(id: string, filter: Omit<ListFilter<'/v1/runs'>, 'schedule'> = {}): AsyncGenerator<Run> {
    return this.#transport.list('/v1/runs', 'runs', { query: { ...filter, schedule: id } })
  }
}
