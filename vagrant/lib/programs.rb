require "digest"
require "etc"
require "fileutils"
require "rubygems/package"
require "shellwords"
require "tmpdir"
require "zlib"

require_relative "host"

module Lattice
  # Programs finds lattice for the machines and ltc for the host, or has a machine build them. What was built is kept in bin/ until
  # the source changes.
  class Programs
    # Each core runs a compiler, which needs up to 1 GiB.
    BUILD_CPUS = Etc.nprocessors.clamp(1, 4)
    BUILD_MEMORY = 1024 * (BUILD_CPUS + 1)

    ELF_MACHINES = { 62 => "amd64", 183 => "arm64" }.freeze
    NOT_SOURCE = %r{\A(bin|build|dist|docs|findings|vagrant|cells/containerd/bundle/out|node/cell/bundle)/|/testdata/|_test\.go\z|\.md\z}
    REMOTE = "/var/tmp/lattice-build".freeze

    # root is the repository's directory. The client is built for os and arch.
    def initialize(root, os: Host.os, arch: Host.arch)
      @root = root
      @os = os
      @arch = arch
      @chosen = ENV["LATTICE_BINARY"] && File.expand_path(ENV["LATTICE_BINARY"], File.join(root, "vagrant"))
    end

    # problems are sentences about LATTICE_BINARY.
    def problems
      return [] if @chosen.nil? || linux_arch(@chosen)

      ["LATTICE_BINARY is #{@chosen}, which isn't a program for Linux. Unset it to have Lattice built."]
    end

    # server returns the path of lattice for a Linux machine, or nil if it has to be built.
    def server(arch = @arch)
      return @chosen if @chosen

      own = File.join(@root, "bin", "lattice")
      return own if linux_arch(own) == arch

      kept_server(arch) if current?(kept_server(arch))
    end

    def client
      File.join(@root, "bin", @os == "windows" ? "ltc.exe" : "ltc")
    end

    def need_build?
      server.nil? || (@os != "linux" && !client_fits?)
    end

    # provide builds what is missing on a machine, and returns the path of lattice for that machine. The machine has the methods
    # run(command), which returns the output, show(command), upload(from, to) and download(from, to).
    def provide(machine)
      arch = machine.run("uname -m").match?(/aarch64/) ? "arm64" : "amd64"
      server_is_client = @os == "linux" && arch == @arch

      missing = {}
      missing["lattice"] = kept_server(arch) unless server(arch)
      missing["ltc-#{@os}-#{@arch}"] = client unless server_is_client || client_fits?
      build(machine, missing) unless missing.empty?

      link_client(server(arch)) if server_is_client && !File.exist?(client)
      server(arch)
    end

    private

    def kept_server(arch)
      File.join(@root, "bin", "vagrant", "lattice-linux-#{arch}")
    end

    # A client without a stamp is the user's own.
    def client_fits?
      return current?(client) if File.exist?(stamp(client))

      File.file?(client) && (@os == "linux" || !linux_arch(client))
    end

    def link_client(program)
      FileUtils.mkdir_p(File.dirname(client))
      FileUtils.ln_sf(program.delete_prefix("#{File.dirname(client)}/"), client)
    end

    # linux_arch returns the architecture of a program for Linux, and nil for any other file.
    def linux_arch(path)
      header = File.binread(path, 20) || ""
      ELF_MACHINES[header.unpack1("@18v")] if header.size == 20 && header.start_with?("\x7FELF".b)
    rescue SystemCallError
      nil
    end

    # stamp returns the path of the file that says from which source a program was built.
    def stamp(program)
      File.join(@root, "bin", "vagrant", "#{File.basename(program)}.source")
    end

    def current?(program)
      File.file?(program) && File.file?(stamp(program)) && File.read(stamp(program)) == digest
    end

    def sources
      @sources ||= Dir.glob("**/*", base: @root).sort.select { |path| !path.match?(NOT_SOURCE) && File.file?(File.join(@root, path)) }
    end

    def digest
      @digest ||= sources.each_with_object(Digest::SHA256.new) do |path, sum|
        sum << path << Digest::SHA256.file(File.join(@root, path)).digest
      end.hexdigest
    end

    # pack writes the source to an archive. Windows doesn't know which files are executable, so all scripts are.
    def pack(archive)
      Zlib::GzipWriter.open(archive) do |zip|
        Gem::Package::TarWriter.new(zip) do |tar|
          (sources + ["vagrant/build.sh"]).each do |path|
            data = File.binread(File.join(@root, path))
            tar.add_file_simple(path, data.start_with?("#!") ? 0o755 : 0o644, data.bytesize) { |entry| entry.write(data) }
          end
        end
      end
    end

    # build has a machine build programs, and saves them. missing maps their names for build.sh to their paths on the host.
    def build(machine, missing)
      source = digest
      Dir.mktmpdir do |dir|
        pack(File.join(dir, "source.tar.gz"))
        machine.upload(File.join(dir, "source.tar.gz"), "/tmp/lattice-source.tar.gz")
      end

      machine.run("rm -rf #{REMOTE}/source && mkdir -p #{REMOTE}/source && tar -xzmf /tmp/lattice-source.tar.gz -C #{REMOTE}/source")
      proxies = ENV.slice("GOPROXY", "GOSUMDB", "GONOSUMDB").map { |name, value| "#{name}=#{value.shellescape} " }.join
      machine.show("#{proxies}#{REMOTE}/source/vagrant/build.sh #{REMOTE} #{missing.keys.join(' ')}")

      missing.each do |name, path|
        keep(path) { |file| machine.download("#{REMOTE}/out/#{name}", file) }
        FileUtils.mkdir_p(File.dirname(stamp(path)))
        File.write(stamp(path), source)
      end
    end

    # keep replaces a program with the file that the block writes. An interrupted download leaves the old one.
    def keep(path)
      FileUtils.mkdir_p(File.dirname(path))
      yield "#{path}.new"
      File.open("#{path}.new", "r+b", &:fsync)
      File.chmod(0o755, "#{path}.new")
      File.rename("#{path}.new", path)
    end
  end
end
