import { type InstallResult, installPackages } from './npm-packages.ts'
import { findPostgresBinDirectory } from './postgres.ts'
import { hasRedis } from './rate-limiter-flexible.ts'

const BULLMQ = { bullmq: '6.9.0', ioredis: '6.2.0' }
/** The job queues for PostgreSQL, at the latest versions that support Node 20. */
export const POSTGRES_QUEUES = { 'pg-boss': '10.4.2', 'graphile-worker': '0.17.3' }

/** Installs BullMQ if needed, or returns why it is unavailable. */
export async function prepareBullmq(): Promise<InstallResult> {
  if (!(await hasRedis())) return { missing: 'BullMQ: redis-server is not installed' }
  return await installPackages('bullmq', BULLMQ)
}

/** Installs pg-boss if needed, or returns why it is unavailable. `programs` is PostgreSQL's bin directory. */
export async function preparePgBoss(): Promise<
  { readonly directory: string; readonly programs: string } | { readonly missing: string }
> {
  const programs = await findPostgresBinDirectory()
  if (programs === null) return { missing: 'pg-boss: postgresql is not installed' }
  const fetched = await installPackages('pg-boss', { 'pg-boss': POSTGRES_QUEUES['pg-boss'] })
  return 'missing' in fetched ? fetched : { ...fetched, programs }
}
