import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'

export const DEPLOY = join(packageRoot, 'deploy')
export const CHART = join(DEPLOY, 'helm/millrace')
export const TOOL_MS = 180_000

export type Labels = Readonly<Record<string, string>>

/** A Kubernetes object. */
export interface Manifest<Spec = unknown> {
  readonly kind: string
  readonly metadata: { readonly name: string; readonly labels?: Labels }
  readonly data?: Labels
  readonly spec?: Spec
}

export interface RuleFile {
  readonly groups: readonly {
    readonly rules: readonly { readonly alert?: string; readonly expr: string }[]
  }[]
}

/** Returns whether to skip a test that needs these programs. */
export function lacksTools(...names: readonly string[]): boolean {
  if (process.env['MILLRACE_REQUIRE_CLIENTS'] === '1') return false
  return names.some((name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0)
}

function parseManifests(text: string): Manifest[] {
  return parseAllDocuments(text).flatMap((document) => (document.toJS() as Manifest | null) ?? [])
}

/** Reads the objects of a file in deploy/. */
export function readManifests(path: string): Manifest[] {
  return parseManifests(readFileSync(join(DEPLOY, path), 'utf8'))
}

/** Runs `helm template` for the namespace `default`. */
export async function render(values: object, release = 'millrace'): Promise<Manifest[]> {
  const args = ['template', release, CHART, '--namespace', 'default', '--values', '-']
  return parseManifests(
    (await run('helm', args, { input: JSON.stringify(values), timeoutMs: TOOL_MS })).stdout,
  )
}

/** Returns the first object of a kind, or the one with this name. Throws if there is none. */
export function find<Spec>(objects: readonly Manifest[], kind: string, name?: string): Manifest<Spec> {
  const found = objects.find((one) => one.kind === kind && (name ?? one.metadata.name) === one.metadata.name)
  if (found === undefined) throw new Error(`there is no ${kind} ${name ?? ''}`)
  return found as Manifest<Spec>
}

/** Returns a key of a Secret. Throws if there is none. */
export function secretValue(objects: readonly Manifest[], name: string, key: string): string {
  return Buffer.from(find(objects, 'Secret', name).data![key]!, 'base64').toString()
}

/** Returns the example in docs/operations/kubernetes.md that starts with the comment `# NAME`. */
export function documentedValues(name: string): Record<string, object> {
  const guide = readFileSync(join(packageRoot, 'docs/operations/kubernetes.md'), 'utf8')
  const example = guide.split('```').find((block) => block.startsWith(`yaml\n# ${name}\n`))!
  return parseAllDocuments(example.slice('yaml'.length))[0]!.toJS() as Record<string, object>
}
