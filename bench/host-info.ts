import { readFileSync } from 'node:fs'
import { availableParallelism, cpus, release, totalmem } from 'node:os'
import { join } from 'node:path'
import { run } from '../test/support/runtime/child-process.ts'
import { packageRoot } from '../test/support/runtime/package-root.ts'
import type { HostInfo } from './report/result.ts'

/** Describes the hardware and software that the benchmark runs on. */
export async function collectHostInfo(loadName: string, directory: string): Promise<HostInfo> {
  const { version } = JSON.parse(readFileSync(join(packageRoot, 'package.json'), 'utf8')) as {
    version: string
  }
  const commit = await matchOutput('git', ['-C', packageRoot, 'rev-parse', '--short', 'HEAD'], /^(\w+)/)
  const java = await matchOutput('java', ['-version'], /version "([^"]+)"/)
  const fileSystem = await matchOutput('stat', ['-f', '-c', '%T', directory], /^(\S+)/)
  return [
    ['load', loadName],
    ['Millrace', commit === null ? version : `${version}, commit ${commit}`],
    [
      'CPU',
      `${cpus()[0]?.model ?? 'unknown'}, ${availableParallelism()} cores, shared by brokers and clients`,
    ],
    ['memory', `${Math.round(totalmem() / 1024 ** 3)} GiB`],
    ['file system', fileSystem ?? 'unknown'],
    ['kernel', release()],
    ['Node', process.version],
    ['Java', java ?? 'none'],
  ]
}

async function matchOutput(
  command: string,
  args: readonly string[],
  pattern: RegExp,
): Promise<string | null> {
  try {
    const { stdout, stderr } = await run(command, args)
    return pattern.exec(stdout + stderr)?.[1] ?? null
  } catch {
    return null
  }
}
