import { type Child, startChild } from '../../test/support/runtime/child-process.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { OutcomeOf, WireTask } from './wire-load-task-types.ts'

const READY_MS = 180_000
const DONE_MS = 600_000

/** Controls a child process that generates load with raw Kafka requests. */
export class WireLoad<Task extends WireTask> {
  readonly #child: Child

  private constructor(child: Child) {
    this.#child = child
  }

  /** Resolves when the child is connected and waiting for `start`. */
  static async prepare<Task extends WireTask>(task: Task): Promise<WireLoad<Task>> {
    const args = [builtFile('bench/load/wire-main.js'), JSON.stringify(task)]
    const { child } = await startChild(process.execPath, args, { pattern: /^ready$/m, withinMs: READY_MS })
    return new WireLoad<Task>(child)
  }

  start(): void {
    this.#child.writeLine('start')
  }

  /** Resolves when the task is complete. */
  async done(): Promise<OutcomeOf<Task>> {
    const [line] = await this.#child.waitFor('stdout', /^\{.*\}$/m, DONE_MS)
    await this.#child.exited
    return JSON.parse(line) as OutcomeOf<Task>
  }

  /** Stops after the in-flight requests and resolves to the outcome. */
  async stop(): Promise<OutcomeOf<Task>> {
    this.#child.writeLine('stop')
    return await this.done()
  }

  async kill(): Promise<void> {
    await this.#child.kill('SIGKILL')
  }
}

/** Runs a task to completion. */
export async function runWireLoad<Task extends WireTask>(task: Task): Promise<OutcomeOf<Task>> {
  const load = await WireLoad.prepare(task)
  load.start()
  return await load.done()
}
