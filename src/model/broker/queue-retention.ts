/** The settings of a queue that limit its finished jobs. */
export type RetentionSettings = {
  readonly [Name in `${'' | 'failed_'}retention_${'ms' | 'jobs'}`]?: number | undefined
}

/**
 * Returns for how long a queue keeps its jobs in a finished stage, and how many of them. A failure that is not
 * handled is unfinished work, so only an explicit setting removes it.
 */
export function retentionOf(
  settings: RetentionSettings,
  stage: 'completed' | 'failed' | 'cancelled' | 'handled',
) {
  const { retention_ms: retentionMs = 7 * 86_400_000, retention_jobs: countMax = 10_000 } = settings
  if (stage === 'completed' || stage === 'cancelled') return { retentionMs, countMax }
  const isHandled = stage === 'handled'
  return {
    retentionMs: settings.failed_retention_ms ?? (isHandled ? retentionMs : Number.POSITIVE_INFINITY),
    countMax: settings.failed_retention_jobs ?? (isHandled ? countMax : Number.POSITIVE_INFINITY),
  }
}
