import { existsSync, rmSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { bundleProgram } from '../../../scripts/bundle-program.ts'
import type { Mutant } from '../../harness/mutant.ts'
import { BUILD_DIRECTORY, copyMutatedBuild } from '../../harness/mutation-test-runner.ts'

/** Builds a copy of the broker with a mutant's edits. Resolves to its entry point. */
export async function buildMutantBroker(mutant: Mutant): Promise<string> {
  // One directory per process, because CI runs several harnesses at once.
  const copy = `${BUILD_DIRECTORY}broker-${process.pid}/`
  if (!existsSync(copy)) process.once('exit', () => rmSync(copy, { recursive: true, force: true }))
  copyMutatedBuild(mutant, ['src', 'sdk', 'bin'], copy)
  await mkdir(`${copy}bundle`, { recursive: true })
  for (const { path, contents } of await bundleProgram(copy)) await writeFile(path, contents)
  return `${copy}bin/millrace.cjs`
}
