# The parts of the Vagrantfile that need no machine. TestVagrantfile runs this.
require "minitest/autorun"
require_relative "../lib/cluster"

class ClusterTest < Minitest::Test
  def setup
    @root = File.join(Dir.mktmpdir, "Ann's clone")
    @dir = File.join(@root, "vagrant")
    FileUtils.mkdir_p(@dir)
    write("main.go", "package main")
  end

  def teardown
    FileUtils.rm_rf(File.dirname(@root))
  end

  def write(path, text)
    FileUtils.mkdir_p(File.dirname(File.join(@root, path)))
    File.binwrite(File.join(@root, path), text)
    File.chmod(0o755, File.join(@root, path))
  end

  def cluster(variables = {})
    ENV.update(variables)
    Lattice::Cluster.new(@dir)
  ensure
    variables.each_key { |name| ENV.delete(name) }
  end

  def create(*names)
    names.each { |name| write("vagrant/.vagrant/machines/#{name}/virtualbox/id", "1") }
  end

  def elf(machine)
    "\x7FELF".b.ljust(18, "\0") + [machine].pack("v")
  end

  def test_the_size_is_remembered
    cluster("LATTICE_BRAINS" => "3", "LATTICE_CELLS" => "1", "LATTICE_IP" => "10.1.0.10").check(nil)
    create("brain")
    assert_equal %w[brain brain-2 brain-3 cell-1], cluster.names
    assert_equal "10.1.0.13", cluster.address("cell-1")
    assert_equal "10.1.0.9.sslip.io", cluster.settings.domain

    changed = cluster("LATTICE_BRAINS" => "1")
    assert_equal cluster.names, changed.names
    assert_match(/run `vagrant destroy` first/, changed.settings.problems.first)
  end

  def test_no_machine_is_forgotten
    create("brain", "cell-4")
    write("vagrant/.vagrant/lattice/settings.json", "{")
    assert_includes cluster("LATTICE_CELLS" => "1").names, "cell-4"
  end

  def test_only_a_first_machine_that_builds_is_larger
    assert_operator cluster.size("brain").last, :>=, 2048
    assert_equal [1, 1024], cluster.size("cell-1")
    write("bin/lattice", elf(Lattice::Host.arch == "amd64" ? 62 : 183))
    assert_equal [1, 1024], cluster.size("brain")
  end

  def test_a_program_must_fit
    write("bin/lattice", elf(62))
    assert_nil Lattice::Programs.new(@root, os: "linux", arch: "arm64").server
    refute Lattice::Programs.new(@root, os: "linux", arch: "amd64").need_build?
    assert Lattice::Programs.new(@root, os: "windows", arch: "amd64").need_build?
  end

  def test_the_login_command_works_from_any_directory
    write("bin/ltc", "#!/bin/sh\ncat \"$4\"")
    write("vagrant/.vagrant/lattice/token", "the token")
    [@dir, "/"].each do |dir|
      Dir.chdir(dir) { assert_equal "the token", IO.popen(["sh", "-c", cluster.login_command], &:read) }
    end
  end
end
