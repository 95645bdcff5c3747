import type { CrashEvent, FinalRecord } from './history.ts'
import type { Workload } from './workload.ts'

const PROGRESS_MS = 60_000

/** Collects client events and waits for progress. After a client exits unexpectedly, every wait rejects. */
export class RecordedHistory {
  readonly events: CrashEvent[] = []
  readonly #counts = new Map<string, number>()
  readonly #committed = new Map<number, number>()
  #watch: (() => void) | null = null
  #exitError: string | null = null

  readonly record = (event: CrashEvent): void => {
    this.events.push(event)
    this.#counts.set(event.kind, this.count(event.kind) + 1)
    if (event.kind === 'acked') {
      const name = `acked by ${event.producer}`
      this.#counts.set(name, this.count(name) + 1)
    }
    if (event.kind === 'commit-acked') this.#committed.set(event.partition, event.offset)
    if (event.kind === 'client-ended') this.#exitError ??= `${event.client} exited: ${event.reason}`
    this.#watch?.()
  }

  count(name: string): number {
    return this.#counts.get(name) ?? 0
  }

  /**
   * Waits for a new acknowledgement for every producer and a new commit. Resolves to the label of the last to
   * arrive.
   */
  async progress(producers: readonly Workload[]): Promise<string> {
    const names = ['commit-acked', ...producers.map(({ name }) => `acked by ${name}`)]
    const before = new Map(names.map((name) => [name, this.count(name)]))
    let last = ''
    const idle = (): string[] => {
      const left = names.filter((name) => this.count(name) === before.get(name))
      last = left[0] ?? last
      return left
    }
    await this.#until(
      () => idle().length === 0,
      () => `no progress: ${idle().join(', ')}`,
    )
    return last
  }

  /** Resolves when the consumer has committed the whole log. */
  async consumedUpTo(finalLog: ReadonlyMap<number, readonly FinalRecord[]>): Promise<void> {
    const behind = (): number[] =>
      [...finalLog]
        .filter(([partition, records]) => (this.#committed.get(partition) ?? 0) < records.length)
        .map(([partition]) => partition)
    const describe = (partition: number): string => {
      const last = this.events.findLast((event) => event.kind === 'consumed' && event.partition === partition)
      const consumed = last?.kind === 'consumed' ? last.offset + 1 : 0
      return `${partition} (end ${finalLog.get(partition)!.length}, consumed ${consumed}, committed ${this.#committed.get(partition)})`
    }
    await this.#until(
      () => behind().length === 0,
      () => `the consumer did not reach the end of partitions ${behind().map(describe).join(', ')}`,
    )
  }

  async #until(reached: () => boolean, timeoutMessage: () => string): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      const settle = (error: string | null): void => {
        clearTimeout(timer)
        this.#watch = null
        if (error === null) resolve()
        else reject(new Error(error))
      }
      const timer = setTimeout(() => settle(`${timeoutMessage()} in ${PROGRESS_MS} ms`), PROGRESS_MS)
      this.#watch = () => {
        if (this.#exitError !== null) settle(this.#exitError)
        else if (reached()) settle(null)
      }
      this.#watch()
    })
  }
}
