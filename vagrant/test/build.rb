# What `make vagrant-build-test` does: `vagrant up` as far as the first machine builds, for a host with Windows. The checkout is
# a fresh clone with Git for Windows' setting for line ends, and the machine is a fresh Debian in systemd-nspawn.
# Usage: build.rb DEBIAN_TREE
require "fileutils"
require "open3"
require "tmpdir"

# A Container is like Lattice::Guest. It has as much memory as the Vagrantfile would give the machine, and no swap.
class Container
  def initialize(tree, group)
    @tree = tree
    @group = group
    @tmp = FileUtils.mkdir_p("#{tree}.tmp", mode: 0o1777).first # otherwise each command would get an empty /tmp
  end

  def run(command)
    output, status = Open3.capture2(*nspawn(command))
    status.success? ? output : abort("failed: #{command}")
  end

  def show(command)
    system(*nspawn(command), exception: true)
  end

  def upload(from, to)
    FileUtils.cp(from, on_host(to))
  end

  def download(from, to)
    FileUtils.cp(on_host(from), to)
  end

  private

  def on_host(path)
    path.start_with?("/tmp/") ? File.join(@tmp, path.delete_prefix("/tmp/")) : File.join(@tree, path)
  end

  def nspawn(command)
    network = ENV.select { |name, _| name.match?(/_proxy\z|\AGO(PROXY|SUMDB|NOSUMDB)\z|\ASSL_CERT/i) }.keys.map { |name| "--setenv=#{name}" }
    trusted = %w[/etc/ssl/certs /etc/apt/apt.conf.d /etc/hosts].map { |path| "--bind-ro=#{path}" }
    ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec systemd-nspawn "$@"', @group, "--quiet", "--register=no", "--keep-unit",
     "--console=pipe", "--directory=#{@tree}", "--bind=#{@tmp}:/tmp", *trusted, *network, "sh", "-c", command]
  end
end

# with_memory_limit yields a control group.
def with_memory_limit(mib)
  is_v2 = File.exist?("/sys/fs/cgroup/cgroup.controllers")
  group = "/sys/fs/cgroup/#{is_v2 ? '' : 'memory/'}lattice-build-test-#{Process.pid}"
  Dir.mkdir(group)
  File.write("#{group}/#{is_v2 ? 'memory.max' : 'memory.limit_in_bytes'}", (mib << 20).to_s)
  File.write("#{group}/#{is_v2 ? 'memory.swap.max' : 'memory.swappiness'}", "0")
  yield group
ensure
  system("find", group, "-depth", "-type", "d", "-delete")
end

Dir.mktmpdir("lattice-build-test", "/var/tmp") do |work|
  clone = File.join(work, "my clone")
  system("git", "clone", "-q", "-c", "core.autocrlf=true", "-c", "core.symlinks=false", File.join(__dir__, "../.."), clone, exception: true)
  system("find", clone, "-type", "f", "-exec", "chmod", "-x", "{}", "+", exception: true)
  system("cp", "-a", ARGV.fetch(0), File.join(work, "tree"), exception: true)
  require File.join(clone, "vagrant/lib/programs")

  programs = -> { Lattice::Programs.new(clone, os: "windows") }
  abort "a fresh clone needs no build" unless programs.call.need_build?
  system_reserve = 256 # MiB, for the kernel and the services of a real machine
  server = with_memory_limit(Lattice::Programs::BUILD_MEMORY - system_reserve) do |group|
    programs.call.provide(Container.new(File.join(work, "tree"), group))
  end

  system(server, "--version", exception: true)
  abort "ltc.exe isn't a program for Windows" unless File.binread(programs.call.client, 2) == "MZ"
  abort "the next cluster would build again" if programs.call.need_build?
  File.write(File.join(clone, "main.go"), "// changed\n", mode: "a")
  abort "a change to the source wouldn't be built" unless programs.call.need_build?
  puts "ok"
end
