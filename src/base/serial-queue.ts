/** Runs asynchronous tasks one at a time, in FIFO order. */
export class SerialQueue {
  #tail: Promise<unknown> = Promise.resolve()

  /** Runs `task` after all earlier tasks have succeeded or failed, and returns its result. */
  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#tail.then(task)
    this.#tail = result.catch(() => {})
    return result
  }

  /** Resolves when all tasks queued so far have succeeded or failed. */
  settled(): Promise<unknown> {
    return this.#tail
  }
}

/**
 * Returns a function that runs `task`, one run at a time. All calls made during a run share the next run and
 * its result, so every caller waits for a run that started after its call. A run gets the arguments of its
 * first caller.
 */
export function coalesce<Args extends unknown[]>(task: (...args: Args) => Promise<void>): typeof task {
  const queue = new SerialQueue()
  let next: Promise<void> | null = null
  return (...args) => {
    next ??= queue.run(() => {
      next = null
      return task(...args)
    })
    return next
  }
}
