import { nextTurn } from '../../../support/runtime/wait.ts'

/** A disk fault scenario that runs in several variations. */
export interface Trial {
  readonly name: string
  /** Returns the number of variations, or throws at the first failure. `random` returns numbers in [0, 1). */
  run(random: () => number): Promise<number>
}

/** Runs one variation, and wraps any error with the variation's name. */
export async function variation<T>(name: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw new Error(name, { cause: error })
  }
}

/** Runs `work`, and throws if it causes an uncaught exception or an unhandled rejection. */
export async function failOnUncaught(work: () => Promise<void>): Promise<void> {
  const errors: unknown[] = []
  const onError = (error: unknown): void => {
    errors.push(error)
  }
  process.on('unhandledRejection', onError)
  process.on('uncaughtException', onError)
  try {
    await work()
    await nextTurn()
  } finally {
    process.off('unhandledRejection', onError)
    process.off('uncaughtException', onError)
  }
  if (errors.length > 0)
    throw new Error('an uncaught error would have crashed the process', { cause: errors[0] })
}
