import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { JVM_FAST_START_FLAGS } from '../support/clients/client-generator.ts'
import { findJava } from '../support/clients/external-clients.ts'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { startHttpBroker } from './brokers.ts'
import { describeExamples } from './describe-examples.ts'
import { describeScenarios } from './describe-scenarios.ts'
import type { Command } from './driver.ts'

const java = findJava()
const SDK = join(packageRoot, 'sdk/java')
const MAVEN_OPTIONS = `MAVEN_OPTS=${process.env['MAVEN_OPTS'] ?? ''} ${JVM_FAST_START_FLAGS.join(' ')}`
const BUILD_OPTIONS = {
  environment: { JAVA_TOOL_OPTIONS: JVM_FAST_START_FLAGS.join(' ') },
  timeoutMs: 240_000,
}

describe.skipIf(java.missing)(`the Java SDK, with ${java.title}`, () => {
  let classPath: string
  const javaCommand = (main: string, path = classPath): Command => [
    'java',
    ...JVM_FAST_START_FLAGS,
    '-cp',
    path,
    main,
  ]
  /** The guides' programs run without OpenTelemetry, which is an optional dependency. */
  const guideClassPath = () => classPath.replace(/:[^:]*\/io\/opentelemetry\/[^:]*/g, '')

  // `mvn install` also runs the SDK's own tests and checks.
  beforeAll(async () => {
    const directory = testDirectory()
    const dependencies = join(directory, 'dependencies')
    const goals = ['fmt:check', 'install', 'dependency:build-classpath', `-Dmdep.outputFile=${dependencies}`]
    await run('mvn', ['-q', '-B', '-f', SDK, ...goals], BUILD_OPTIONS)
    classPath = [directory, join(SDK, 'target/*'), readFileSync(dependencies, 'utf8')].join(':')
    const driver = join(packageRoot, 'test/sdk/drivers/driver.java')
    await run('javac', ['-cp', classPath, '-d', directory, driver], BUILD_OPTIONS)
  })

  it('runs the programs in its guide, and compiles the other snippets', async ({ onTestFinished }) => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    const guide = ['sdk-java', 'sdk-methods', 'testing']
      .map((name) => readFileSync(join(packageRoot, `docs/guides/${name}.md`), 'utf8'))
      .join('')
    const blocks = guide.match(/(?<=```java\n).*?(?=```)/gs)!
    const [program, handlerTest] = blocks.filter((block) => block.startsWith('import '))
    const snippets = blocks.filter((block) => !block.startsWith('import '))
    const imports = 'import java.nio.file.*; import java.time.*; import java.util.*;'
    const method = `void snippets(Millrace millrace) { ${snippets.join('')} }`
    const outputOf = async (source: string) => {
      const file = join(testDirectory(), 'Main.java')
      writeFileSync(file, source)
      const [command, ...args] = javaCommand(file, guideClassPath())
      return (await run(command, args, { environment: { MILLRACE_URL: broker.url } })).stdout
    }
    expect(await outputOf(imports + program!.replace(/}\s*$/, `${method} }`))).toBe(
      'sent to ann@example.com\n',
    )
    expect(await outputOf(handlerTest!)).toBe('5 [100.0] [added 2 results]\n')
  })

  describeExamples({
    language: 'java',
    application: ['env', MAVEN_OPTIONS, 'mvn', '-q', '-B', '-f', 'examples/java', 'compile', 'exec:java'],
    // One run of the compiler takes as long as each run of a source file would.
    async commandsFor(blocks) {
      const directory = testDirectory()
      const files = blocks.map((code, index) => {
        const file = join(directory, `Guide${index}.java`)
        const main = `class Guide${index} { public static void main(String[] args) { $& } }`
        writeFileSync(file, code.replace(/^try .*/ms, main))
        return file
      })
      await run('javac', ['-cp', guideClassPath(), '-d', directory, ...files], BUILD_OPTIONS)
      return blocks.map((_, index) => javaCommand(`Guide${index}`, `${directory}:${guideClassPath()}`))
    },
  })
  describeScenarios({ title: 'Java', driverCommand: () => javaCommand('Driver') })
})
