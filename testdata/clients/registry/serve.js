// Answers the requests that ../README.md describes.
const readline = require('node:readline')

module.exports = async function serve(connect, write, read) {
  let reader
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const request = JSON.parse(line)
    try {
      const response = request.data
        ? { value: await read(reader ??= connect(request.password), request, Buffer.from(request.data, 'base64')) }
        : await write(connect(request.password), request)
      console.log(JSON.stringify(response))
    } catch (error) {
      console.log(JSON.stringify({ error: `${error.status ?? ''} ${error.stack}` }))
    }
  }
  process.exit()
}
