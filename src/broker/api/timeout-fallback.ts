import type { Environment } from '../../base/environment.ts'

/** Settles as `work` does, or resolves to `fallback` after `timeoutMs`. A timeout does not cancel `work`. */
export function withTimeoutFallback<Result, Fallback>(
  environment: Environment,
  timeoutMs: number,
  work: Promise<Result>,
  fallback: Fallback,
): Promise<Result | Fallback> {
  return new Promise((resolve, reject) => {
    const timer = environment.setTimer(timeoutMs, () => resolve(fallback))
    work.then(
      (result) => {
        timer.cancel()
        resolve(result)
      },
      (error: unknown) => {
        timer.cancel()
        reject(error)
      },
    )
  })
}
