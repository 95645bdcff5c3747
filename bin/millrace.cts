#!/usr/bin/env node
/**
 * Launches the CLI with 16 libuv threads for file I/O. The pool size must be set before the pool is first
 * used. This file is CommonJS because the ES module loader uses the pool before any module runs.
 */
process.env['UV_THREADPOOL_SIZE'] ??= '16'
// The bundle that scripts/bundle.ts builds.
const entry = '../bundle/millrace.js'
import(entry)
