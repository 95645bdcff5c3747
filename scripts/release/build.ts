import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { chmod, copyFile, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { VERSION } from '../../src/base/version.ts'
import { packageRoot } from '../../test/support/runtime/package-root.ts'
import {
  CONTAINER_ENGINE,
  FILES,
  IMAGE,
  type Part,
  RELEASE_DIRECTORY,
  runTool,
  selectedParts,
} from './artifacts.ts'
import { type Bom, imageBom, mergeBoms, npmBoms, pythonBom } from './sbom.ts'
import { versionMismatches } from './versions.ts'

/**
 * Replaces release/ with the artifacts of the working tree, their SBOM and their checksums. The checksums are
 * written last, so a failed build has none.
 *
 *     npm run release [-- npm python java image chart]
 */
const BUILDERS: Record<Part, (scratch: string) => Promise<Bom[]>> = {
  async npm() {
    const args = [
      'pack',
      '.',
      './sdk/javascript',
      '--ignore-scripts',
      '--pack-destination',
      RELEASE_DIRECTORY,
    ]
    await runTool('npm', args)
    return await npmBoms()
  },

  async python(scratch) {
    const python = join(scratch, 'venv/bin/python')
    await runTool('python3', ['-m', 'venv', join(scratch, 'venv')])
    await runTool(python, ['-m', 'pip', 'install', '-q', 'pip>=25', 'build>=1.2,<2', 'flit_core>=3.11,<4'])
    await runTool(python, ['-m', 'build', '--no-isolation', '--outdir', RELEASE_DIRECTORY, 'sdk/python'])
    // flit makes the wheel readable only by its owner.
    await chmod(FILES.wheel, 0o644)
    return [await pythonBom(python)]
  },

  async java() {
    const sdk = join(packageRoot, 'sdk/java')
    const goals = ['clean', 'package', 'javadoc:jar', 'org.cyclonedx:cyclonedx-maven-plugin:2.9.1:makeBom']
    const properties = ['-Dmaven.test.skip', '-DschemaVersion=1.5', '-DincludeProvidedScope=false']
    await runTool('mvn', ['-B', '-q', ...properties, ...goals], { directory: sdk })
    for (const file of [FILES.jar, FILES.sources, FILES.javadoc])
      await copyFile(join(sdk, 'target', basename(file)), file)
    await copyFile(join(sdk, 'pom.xml'), FILES.pom)
    return [JSON.parse(await readFile(join(sdk, 'target/bom.json'), 'utf8')) as Bom]
  },

  async image() {
    const args = ['build', '--file=deploy/Containerfile', '--tag', IMAGE]
    const { BASE_IMAGE, SOURCE_URL } = process.env
    if (BASE_IMAGE) args.push(`--build-arg=BASE_IMAGE=${BASE_IMAGE}`)
    if (SOURCE_URL) args.push(`--label=org.opencontainers.image.source=${SOURCE_URL}`)
    args.push(`--label=org.opencontainers.image.version=${VERSION}`, '.')
    // Podman's default format has no HEALTHCHECK.
    await runTool(CONTAINER_ENGINE, args, { environment: { BUILDAH_FORMAT: 'docker' } })
    await runTool(CONTAINER_ENGINE, ['save', '--output', FILES.image, IMAGE])
    return [await imageBom()]
  },

  async chart(scratch) {
    await runTool('helm', ['package', 'deploy/helm/millrace', '--destination', scratch])
    // Helm gives the chart the same file name as the broker's npm package.
    await copyFile(join(scratch, `millrace-${VERSION}.tgz`), FILES.chart)
    return []
  },
}

const parts = selectedParts()
if (parts.includes('image') && !parts.includes('npm'))
  throw new Error('the image is built from the npm package; run npm run release -- npm image')
const mismatches = versionMismatches((path) => readFileSync(join(packageRoot, path), 'utf8'))
if (mismatches.length > 0) throw new Error(mismatches.join('\n'))

await rm(RELEASE_DIRECTORY, { recursive: true, force: true })
await mkdir(RELEASE_DIRECTORY)
const scratch = await mkdtemp(join(tmpdir(), 'millrace-release-'))
const boms: Bom[] = []
try {
  for (const part of parts) {
    console.log(`building ${part}`)
    boms.push(...(await BUILDERS[part](scratch)))
  }
} finally {
  await rm(scratch, { recursive: true, force: true })
}
await writeFile(FILES.sbom, `${JSON.stringify(mergeBoms(boms), null, 2)}\n`)
const names = (await readdir(RELEASE_DIRECTORY)).sort()
const hashOf = (name: string) =>
  createHash('sha256')
    .update(readFileSync(join(RELEASE_DIRECTORY, name)))
    .digest('hex')
const checksums = names.map((name) => `${hashOf(name)}  ${name}`).join('\n')
await writeFile(FILES.checksums, `${checksums}\n`)
console.log(checksums)
