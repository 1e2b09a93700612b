import KintsugiCommand

@main
struct Kintsugi {
    static func main() async {
        KintsugiCommand.startTicklerIfAsked()
        await KintsugiCommand.start()
    }
}
