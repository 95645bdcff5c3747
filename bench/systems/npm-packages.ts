import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { run } from '../../test/support/runtime/child-process.ts'
import { benchCache } from './kafka.ts'

/** The install directory, or why the packages are unavailable. */
export type InstallResult = { readonly directory: string } | { readonly missing: string }

const FETCH_MS = 120_000

/** Installs npm packages into the cache subdirectory `name`, unless those versions are already installed. */
export async function installPackages(
  name: string,
  versions: Readonly<Record<string, string>>,
): Promise<InstallResult> {
  const directory = join(benchCache, name)
  const packages = Object.entries(versions)
  const installed = await Promise.all(packages.map(([library]) => versionOf(directory, library)))
  if (packages.every(([, version], index) => installed[index] === version)) return { directory }
  await mkdir(directory, { recursive: true })
  const specifiers = packages.map(([library, version]) => `${library}@${version}`)
  const args = ['install', '--no-audit', '--no-fund', '--prefix', directory, ...specifiers]
  try {
    await run('npm', args, { timeoutMs: FETCH_MS })
    return { directory }
  } catch (error) {
    return { missing: `${name} could not be fetched: ${(error as Error).message.split('\n', 1)[0]}` }
  }
}

async function versionOf(directory: string, library: string): Promise<string | null> {
  try {
    const text = await readFile(join(directory, 'node_modules', library, 'package.json'), 'utf8')
    return (JSON.parse(text) as { version: string }).version
  } catch {
    return null
  }
}
